// Each node counts from 1.
package main

import "sync"

// An Event has the fields of all events that the node handles.
type Event struct {
	Type string
}

var (
	mutex sync.Mutex // Guards the variables below.
	count int
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "generate":
		count++
		cx.Reply(Body{"type": "generate_ok", "id": count})
	}
	return nil
}
