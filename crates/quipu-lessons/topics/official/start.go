// A read swaps the sum with itself, to check that it is current.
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
	store := cx.KV("seq-kv")
	switch event.Type {
	case "add":
		if _, err := change(store, event.Delta); err != nil {
			return err
		}
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		sum, err := change(store, 0)
		if err != nil {
			return err
		}
		cx.Reply(Body{"type": "read_ok", "value": sum})
	}
	return nil
}

// change adds to the sum, and returns it.
func change(store Store, delta int) (int, error) {
	for {
		old := 0
		if err := store.Read("counter", &old); err != nil {
			return 0, err
		}
		if err := store.CAS("counter", old, old+delta); !errors.Is(err, ErrPreconditionFailed) {
			return old + delta, err
		}
	}
}
