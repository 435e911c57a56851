// A swap succeeds only if the sum has not changed since it was read.
package main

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
	for {
		sum := 0
		if err := store.Read("sum", &sum); err != nil {
			return err
		}
		if err := store.Swap("sum", sum, sum+delta); err != Changed {
			return err
		}
	}
}
