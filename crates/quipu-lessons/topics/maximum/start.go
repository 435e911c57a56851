// All nodes keep the same sum, and merge it by maximum.
package main

import (
	"sync"
	"time"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type  string
	Delta int
	Sum   int
}

var (
	mutex sync.Mutex // Guards the variables below.
	sum   int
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
			cx.Send(peer, Body{"type": "merge", "sum": sum})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		sum = max(sum, event.Sum)
	case "add":
		sum += event.Delta
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum})
	}
	return nil
}
