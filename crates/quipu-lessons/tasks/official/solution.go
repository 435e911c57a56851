// Every swap, even that of a read, changes the store.
package main

const store Store = "seq-kv"

type Event struct {
	Type  string
	Delta int
}

type Counter struct {
	Sum  int
	Turn int
}

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "add":
		_, err = change(event.Delta)
		reply = Body{"type": "add_ok"}
	case "read":
		var sum int
		sum, err = change(0)
		reply = Body{"type": "read_ok", "value": sum}
	}
	return
}

// Adds to the sum, and returns it.
func change(delta int) (int, error) {
	for {
		var old Counter
		if err := store.Read("counter", &old); err != nil {
			return 0, err
		}
		next := Counter{Sum: old.Sum + delta, Turn: old.Turn + 1}
		if err := store.Swap("counter", old, next); err != Changed {
			return next.Sum, err
		}
	}
}
