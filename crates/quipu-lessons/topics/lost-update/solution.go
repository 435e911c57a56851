// The sum is in memory, and an add is one step.
package main

import "sync"

// An Event has the fields of all events that the node handles.
type Event struct {
	Type  string
	Delta int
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
	case "add":
		sum += event.Delta
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum})
	}
	return nil
}
