// The registers are in the memory of one node. A missing one reads as 0.
package main

import "sync"

// An Event has the fields of all events that the node handles.
type Event struct {
	Type string
	Txn  [][3]any // Each operation is "r" or "w", a key and a value.
}

var (
	mutex     sync.Mutex // Guards the variables below.
	registers = map[any]any{}
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "txn":
		for index, operation := range event.Txn {
			kind, key := operation[0], operation[1]
			if kind == "w" {
				registers[key] = operation[2]
			} else if value, exists := registers[key]; exists {
				event.Txn[index][2] = value
			} else {
				event.Txn[index][2] = 0
			}
		}
		cx.Reply(Body{"type": "txn_ok", "txn": event.Txn})
	}
	return nil
}
