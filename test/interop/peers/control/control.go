// Package control is the interface between a peer program and the tests: requests on stdin, answers and events on stdout,
// one JSON object per line. Logs go to stderr.
package control

import (
	"bufio"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// maxLineBytes is the maximum length of a request.
const maxLineBytes = 1 << 20

// Request is one command. The verb decides which fields are used.
type Request struct {
	ID    int               `json:"id"`
	Verb  string            `json:"verb"`
	Seeds []string          `json:"seeds"`
	Tags  map[string]string `json:"tags"`
	Name  string            `json:"name"`
	// Bytes are a payload; in JSON they are base64.
	Bytes     []byte `json:"bytes"`
	Coalesce  bool   `json:"coalesce"`
	IgnoreOld bool   `json:"ignoreOld"`
	Prune     bool   `json:"prune"`
	// For queries.
	FilterNodes []string          `json:"names"`
	FilterTags  map[string]string `json:"tagPatterns"`
	Ack         bool              `json:"ack"`
	RelayFactor uint8             `json:"relayFactor"`
	TimeoutMs   int               `json:"timeoutMs"`
	// For key operations.
	Operation string `json:"operation"`
	Key       string `json:"key"`
}

// Member is one line of a member list.
type Member struct {
	Name    string            `json:"name"`
	State   string            `json:"state"`
	Tags    map[string]string `json:"tags"`
	Address string            `json:"address"`
}

type message struct {
	Kind      string     `json:"kind"`
	ID        int        `json:"id,omitempty"`
	At        float64    `json:"at,omitempty"`
	Type      string     `json:"type,omitempty"`
	Name      string     `json:"name,omitempty"`
	UserEvent *UserEvent `json:"userEvent,omitempty"`
	Value     any        `json:"value,omitempty"`
	Error     string     `json:"error,omitempty"`
}

var out struct {
	sync.Mutex
	*json.Encoder
}

func init() { out.Encoder = json.NewEncoder(os.Stdout) }

func write(line message) {
	out.Lock()
	defer out.Unlock()
	if err := out.Encode(line); err != nil {
		os.Exit(1) // the test has closed stdout
	}
}

// Ready reports that the peer has started, with the address that it listens on.
func Ready(address string) { write(message{Kind: "ready", Value: address}) }

// Event reports a member event, with the current time.
func Event(kind, name string) {
	write(message{Kind: "event", At: monotonicMs(), Type: kind, Name: name})
}

// UserEvent is a user event that the peer has received.
type UserEvent struct {
	Name     string `json:"name"`
	Bytes    []byte `json:"bytes"`
	LTime    uint64 `json:"lamportTime"`
	Coalesce bool   `json:"coalesce"`
}

// Received reports a user event.
func Received(event UserEvent) {
	write(message{Kind: "user-event", UserEvent: &event})
}

// Serve answers requests, each in its own goroutine. It returns after `leave`, and ends the program if stdin
// is closed.
func Serve(answer func(Request) (any, error)) {
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, maxLineBytes)
	over := make(chan struct{}, 1)
	go func() {
		for lines.Scan() {
			var request Request
			if err := json.Unmarshal(lines.Bytes(), &request); err != nil {
				Fail(fmt.Errorf("not a request: %w", err))
			}
			go func() {
				value, err := answer(request)
				if err != nil {
					write(message{Kind: "error", ID: request.ID, Error: err.Error()})
				} else {
					write(message{Kind: "answer", ID: request.ID, Value: value})
				}
				if err == nil && request.Verb == "leave" {
					over <- struct{}{}
				}
			}()
		}
		os.Exit(1) // the test process has ended
	}()
	<-over
}

// Fail ends the program.
func Fail(err error) {
	fmt.Fprintln(os.Stderr, "fatal:", err)
	os.Exit(1)
}

// SplitAddress takes `host:port` apart.
func SplitAddress(text string) (string, int, error) {
	host, port, err := net.SplitHostPort(text)
	if err != nil {
		return "", 0, err
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return host, int(number), err
}

// JoinAddress puts `host:port` together, with brackets around IPv6.
func JoinAddress(ip net.IP, port uint16) string {
	return net.JoinHostPort(ip.String(), strconv.Itoa(int(port)))
}

// Tags is the flag `-tag key=value`, which can be repeated.
type Tags map[string]string

func (t Tags) String() string { return fmt.Sprint(map[string]string(t)) }

// Set takes one more tag.
func (t Tags) Set(text string) error {
	key, value, found := strings.Cut(text, "=")
	if !found {
		return fmt.Errorf("%q is not key=value", text)
	}
	t[key] = value
	return nil
}

// Bounded returns an error if the work takes longer than the limit. The work is not cancelled.
func Bounded(what string, limit time.Duration, work func() error) error {
	done := make(chan error, 1)
	go func() { done <- work() }()
	select {
	case err := <-done:
		return err
	case <-time.After(limit):
		return fmt.Errorf("%s took longer than %s", what, limit)
	}
}

// monotonicMs reads the clock that all processes of the machine share, so that reports of several can be compared.
func monotonicMs() float64 {
	var now unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_MONOTONIC, &now); err != nil {
		Fail(err)
	}
	return float64(now.Nano()) / 1e6
}
