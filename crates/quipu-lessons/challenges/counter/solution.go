// Every swap, even that of a read, changes the store.
package main

import "errors"

// A Counter is the value in the store. Version counts its swaps.
type Counter struct {
	Sum     int `json:"sum"`
	Version int `json:"version"`
}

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
		var old Counter
		if err := store.Read("counter", &old); err != nil {
			return 0, err
		}
		next := Counter{Sum: old.Sum + delta, Version: old.Version + 1}
		if err := store.CAS("counter", old, next); !errors.Is(err, ErrPreconditionFailed) {
			return next.Sum, err
		}
	}
}
