// The sum is in memory, and an add is one step.
package main

type Event struct {
	Type  string
	Delta int
}

var sum int

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "add":
		sum += event.Delta
		reply = Body{"type": "add_ok"}
	case "read":
		reply = Body{"type": "read_ok", "value": sum}
	}
	return
}
