// A write of a new value before each read makes the read current.
package main

import "fmt"

const store Store = "seq-kv"

type Event struct {
	Type  string
	Delta int
}

var reads int

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "add":
		err = add(event.Delta)
		reply = Body{"type": "add_ok"}
	case "read":
		sum := 0
		err = readCurrent("sum", &sum)
		reply = Body{"type": "read_ok", "value": sum}
	}
	return
}

func readCurrent(key string, value any) error {
	reads++
	if err := store.Write("fresh", fmt.Sprint(me, " ", reads)); err != nil {
		return err
	}
	return store.Read(key, value)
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
