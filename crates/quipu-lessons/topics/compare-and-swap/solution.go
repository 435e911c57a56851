// A swap succeeds only if the sum has not changed since it was read.
package main

import "errors"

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
		if err := add(store, event.Delta); err != nil {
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

func add(store Store, delta int) error {
	for {
		sum := 0
		if err := store.Read("sum", &sum); err != nil {
			return err
		}
		if err := store.CAS("sum", sum, sum+delta); !errors.Is(err, ErrPreconditionFailed) {
			return err
		}
	}
}
