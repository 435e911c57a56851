// Each node raises only its own count. The counter is the sum.
package main

import "time"

type Event struct {
	Type   string
	Delta  int
	Counts map[string]int
}

var counts = map[string]int{}

func init() {
	every(200*time.Millisecond, func() {
		for _, peer := range peers {
			send(peer, Body{"type": "merge", "counts": counts})
		}
	})
}

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "merge":
		for node, count := range event.Counts {
			if count > counts[node] {
				counts[node] = count
			}
		}
	case "add":
		counts[me] += event.Delta
		reply = Body{"type": "add_ok"}
	case "read":
		sum := 0
		for _, count := range counts {
			sum += count
		}
		reply = Body{"type": "read_ok", "value": sum}
	}
	return
}
