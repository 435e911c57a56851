// A write of a new value before each read makes the read current.
package main

import (
	"errors"
	"fmt"
	"sync/atomic"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type  string
	Delta int
}

var reads atomic.Int64

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	store := cx.KV("seq-kv")
	switch event.Type {
	case "add":
		if err := add(store, event.Delta); err != nil {
			return err
		}
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		if err := store.Write("fresh", fmt.Sprint(cx.Me, " ", reads.Add(1))); err != nil {
			return err
		}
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
