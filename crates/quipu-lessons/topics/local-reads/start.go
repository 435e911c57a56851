// Each node knows only its own adds.
package main

import "sync"

// An Event has the fields of all events that the node handles.
type Event struct {
	Type  string
	Delta int
}

var (
	mutex  sync.Mutex // Guards the variables below.
	counts = map[string]int{}
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "add":
		counts[cx.Me] += event.Delta
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum(counts)})
	}
	return nil
}

func sum(counts map[string]int) int {
	total := 0
	for _, count := range counts {
		total += count
	}
	return total
}
