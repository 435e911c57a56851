// All nodes write the same integer.
package main

import "sync"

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
	case "changed":
		sum = event.Sum
	case "add":
		sum += event.Delta
		for _, peer := range cx.Peers {
			cx.Send(peer, Body{"type": "changed", "sum": sum})
		}
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum})
	}
	return nil
}
