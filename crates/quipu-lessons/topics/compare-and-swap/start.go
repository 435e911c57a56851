// All nodes keep one sum in the store `lin-kv`.
package main

// An Event has the fields of all events that the node handles.
type Event struct {
	Type  string
	Delta int
}

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	store := cx.KV("lin-kv")
	switch event.Type {
	case "add":
		sum := 0
		if err := store.Read("sum", &sum); err != nil {
			return err
		}
		if err := store.Write("sum", sum+event.Delta); err != nil {
			return err
		}
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		sum := 0
		if err := store.Read("sum", &sum); err != nil {
			return err
		}
		cx.Reply(Body{"type": "read_ok", "value": sum})
	}
	return nil
}
