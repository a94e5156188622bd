// serf-events runs Serf members that send and time user events, for bench/event-latency.ts.
// bench/support/event-latency-members.js does the same with rollcall, and describes the arguments, the input and the
// output.
package main

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"strconv"
	"sync"
	"time"

	"github.com/hashicorp/serf/serf"
)

const firstPort = 10000

var (
	lock      sync.Mutex
	latencies = []float64{}
)

func main() {
	first, _ := strconv.Atoi(os.Args[1])
	count, _ := strconv.Atoi(os.Args[2])
	total, _ := strconv.Atoi(os.Args[3])
	key, _ := base64.StdEncoding.DecodeString(os.Args[4])

	members := map[int]*serf.Serf{}
	for index := first; index < first+count; index++ {
		members[index] = start(index, key)
		join(members[index])
	}
	for _, member := range members {
		for member.NumNodes() < total {
			time.Sleep(50 * time.Millisecond)
		}
	}
	fmt.Println("ready")

	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		if lines.Text() == "report" {
			report()
			continue
		}
		index, _ := strconv.Atoi(lines.Text())
		payload := fmt.Sprint(index, " ", time.Now().UnixNano())
		if err := members[index].UserEvent("timed", []byte(payload), false); err != nil {
			log.Fatal(err)
		}
	}
}

// start creates a member that records the latency of its peers' events.
func start(index int, key []byte) *serf.Serf {
	events := make(chan serf.Event, 4096)
	config := serf.DefaultConfig()
	config.NodeName, config.EventCh = fmt.Sprint("member-", index), events
	config.Logger = log.New(io.Discard, "", 0)
	inner := config.MemberlistConfig
	inner.BindAddr, inner.BindPort, inner.AdvertisePort = "127.0.0.1", firstPort+index, firstPort+index
	inner.Logger, inner.SecretKey = config.Logger, key
	member, err := serf.Create(config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		for event := range events {
			if received, ok := event.(serf.UserEvent); ok {
				record(index, string(received.Payload))
			}
		}
	}()
	return member
}

// join tries until the first member, which may run in another process, is listening.
func join(member *serf.Serf) {
	for {
		if _, err := member.Join([]string{fmt.Sprint("127.0.0.1:", firstPort)}, true); err == nil {
			return
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func record(receiver int, payload string) {
	now := time.Now().UnixNano()
	var sender int
	var sentAt int64
	fmt.Sscan(payload, &sender, &sentAt)
	if sender == receiver {
		return
	}
	lock.Lock()
	defer lock.Unlock()
	latencies = append(latencies, float64(now-sentAt)/1e6)
}

func report() {
	lock.Lock()
	defer lock.Unlock()
	json.NewEncoder(os.Stdout).Encode(latencies)
	latencies = []float64{}
}
