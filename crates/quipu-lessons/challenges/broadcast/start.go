// A node remembers only the latest number, and tells nobody.
package main

import "sync"

// An Event has the fields of all events that the node handles.
type Event struct {
	Type    string
	Message int
}

var (
	mutex    sync.Mutex // Guards the variables below.
	messages = []int{}
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "topology":
		cx.Reply(Body{"type": "topology_ok"})
	case "broadcast":
		messages = []int{event.Message}
		cx.Reply(Body{"type": "broadcast_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "messages": messages})
	}
	return nil
}
