// Every reply has an empty text.
package main

// An Event has the fields of all events that the node handles.
type Event struct {
	Type string
	Echo string
}

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	switch event.Type {
	case "echo":
		cx.Reply(Body{"type": "echo_ok", "echo": ""})
	}
	return nil
}
