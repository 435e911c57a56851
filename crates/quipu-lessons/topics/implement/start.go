// A G-Counter: one count for each node.
package main

import (
	"sync"
	"time"
)

// Counts maps the name of each node to the sum of its adds.
type Counts map[string]int

// increment returns the counts after the node me has added delta.
func increment(counts Counts, me string, delta int) Counts {
	return counts
}

// merge returns what both nodes know together.
func merge(mine, theirs Counts) Counts {
	return mine
}

// value returns the number that a client reads.
func value(counts Counts) int {
	return 0
}

// The rest is complete. The three functions above are not.

// An Event has the fields of all events that the node handles.
type Event struct {
	Type   string
	Delta  int
	Counts Counts
	A, B   Counts
}

var (
	mutex  sync.Mutex // Guards the variables below.
	counts = Counts{}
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
		counts = merge(counts, event.Counts)
	case "add":
		counts = increment(counts, cx.Me, event.Delta)
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": value(counts)})
	case "combine":
		// The check of the laws calls merge with this request.
		cx.Reply(Body{"type": "combine_ok", "value": merge(event.A, event.B)})
	}
	return nil
}
