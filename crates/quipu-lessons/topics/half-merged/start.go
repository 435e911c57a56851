// Increments and decrements are counted separately.
package main

import (
	"sync"
	"time"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type     string
	Delta    int
	Up, Down map[string]int
}

var (
	mutex sync.Mutex // Guards the variables below.
	up    = map[string]int{}
	down  = map[string]int{}
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "start":
		cx.After(200*time.Millisecond, "tell")
	case "timer":
		for _, peer := range cx.Peers {
			cx.Send(peer, Body{"type": "merge", "up": up, "down": down})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		merge(up, event.Up)
	case "add":
		if event.Delta > 0 {
			up[cx.Me] += event.Delta
		} else {
			down[cx.Me] -= event.Delta
		}
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum(up) - sum(down)})
	}
	return nil
}

func merge(mine, theirs map[string]int) {
	for node, count := range theirs {
		mine[node] = max(mine[node], count)
	}
}

func sum(counts map[string]int) int {
	total := 0
	for _, count := range counts {
		total += count
	}
	return total
}
