// The lock is taken by a swap, so only one server can succeed.
package main

import (
	"math/rand"
	"time"
)

const store Store = "lin-kv"

type Event struct {
	Type  string
	Delta int
}

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "add":
		err = add(event.Delta)
		reply = Body{"type": "add_ok"}
	case "read":
		sum := 0
		err = store.Read("sum", &sum)
		reply = Body{"type": "read_ok", "value": sum}
	}
	return
}

func add(delta int) error {
	if err := takeLock(); err != nil {
		return err
	}
	sum := 0
	if err := store.Read("sum", &sum); err != nil {
		return err
	}
	if err := store.Write("sum", sum+delta); err != nil {
		return err
	}
	return store.Write("lock", "free")
}

// Tries to take the lock until it succeeds.
func takeLock() error {
	for {
		if err := store.Swap("lock", "free", me); err != Changed {
			return err
		}
		sleep(time.Duration(2+rand.Intn(8)) * time.Millisecond)
	}
}
