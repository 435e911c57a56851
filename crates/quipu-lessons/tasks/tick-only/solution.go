// Each change is sent at once. The tick repeats what was lost.
package main

import "time"

type Event struct {
	Type   string
	Delta  int
	Counts map[string]int
}

var counts = map[string]int{}

func init() {
	every(10*time.Second, tell)
}

func tell() {
	for _, peer := range peers {
		send(peer, Body{"type": "merge", "counts": counts})
	}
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
		tell()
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
