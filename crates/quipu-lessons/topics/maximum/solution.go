// Each node raises only its own count. The counter is the sum.
package main

import (
	"sync"
	"time"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type   string
	Delta  int
	Counts map[string]int
}

var (
	mutex  sync.Mutex // Guards the variables below.
	counts = map[string]int{}
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "start":
		cx.After(200*time.Millisecond, "tell")
	case "timer":
		for _, peer := range cx.Peers {
			cx.Send(peer, Body{"type": "merge", "counts": counts})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		for node, count := range event.Counts {
			counts[node] = max(counts[node], count)
		}
	case "add":
		counts[cx.Me] += event.Delta
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum(counts)})
	}
	return nil
}

func sum(counts map[string]int) int {
	total := 0
	for _, count := range counts {
		total += count
	}
	return total
}
