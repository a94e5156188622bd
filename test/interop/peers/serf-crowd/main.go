// serf-crowd runs many Serf members in one process, for bench/join.ts. All join the first one at the same time.
// bench/support/join-crowd.js does the same with rollcall, and describes the output.
//
//	serf-crowd MEMBERS SECONDS
package main

import (
	"fmt"
	"io"
	"log"
	"os"
	"runtime"
	"strconv"
	"sync"
	"syscall"
	"time"

	"github.com/hashicorp/serf/serf"
)

const firstPort = 10000

func main() {
	count, _ := strconv.Atoi(os.Args[1])
	seconds, _ := strconv.Atoi(os.Args[2])
	var unknown sync.WaitGroup
	members := make([]*serf.Serf, count)
	for index := range members {
		unknown.Add(1)
		members[index] = start(index, count, unknown.Done)
	}
	runtime.GC()
	began, cpuBefore := time.Now(), cpuMs()
	for _, member := range members[1:] {
		go member.Join([]string{fmt.Sprint("127.0.0.1:", firstPort)}, true)
	}
	go func() {
		unknown.Wait()
		fmt.Println("agreed", time.Since(began).Milliseconds(), cpuMs()-cpuBefore)
	}()
	time.Sleep(time.Duration(seconds) * time.Second)
	fmt.Println("end", time.Since(began).Milliseconds(), cpuMs()-cpuBefore)
}

// start creates a member, and calls knowsAll when it has seen all count members.
func start(index, count int, knowsAll func()) *serf.Serf {
	events := make(chan serf.Event, 4*count)
	config := serf.DefaultConfig()
	config.NodeName, config.EventCh = fmt.Sprint("member-", index), events
	config.Tags = map[string]string{"role": "bench"}
	config.Logger = log.New(io.Discard, "", 0)
	inner := config.MemberlistConfig
	inner.BindAddr, inner.BindPort, inner.AdvertisePort = "127.0.0.1", firstPort+index, firstPort+index
	inner.Logger = config.Logger
	member, err := serf.Create(config)
	if err != nil {
		log.Fatal(err)
	}
	go func() {
		known := map[string]bool{}
		for event := range events {
			joined, ok := event.(serf.MemberEvent)
			if !ok || len(known) == count {
				continue
			}
			for _, peer := range joined.Members {
				known[peer.Name] = true
			}
			if len(known) == count {
				knowsAll()
			}
		}
	}()
	return member
}

func cpuMs() int64 {
	var usage syscall.Rusage
	syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
	return (usage.Utime.Nano() + usage.Stime.Nano()) / 1e6
}
