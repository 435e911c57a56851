// Each node sends all that it knows to a random peer.
package main

import (
	"math/rand"
	"time"
)

type Event struct {
	Type     string
	Delta    int
	Up, Down map[string]int
}

var up, down = map[string]int{}, map[string]int{}

func init() {
	every(100*time.Millisecond, func() {
		if len(peers) > 0 {
			peer := peers[rand.Intn(len(peers))]
			send(peer, Body{"type": "merge", "up": up, "down": down})
		}
	})
}

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "merge":
		merge(up, event.Up)
		merge(down, event.Down)
	case "add":
		if event.Delta > 0 {
			up[me] += event.Delta
		} else {
			down[me] -= event.Delta
		}
		reply = Body{"type": "add_ok"}
	case "read":
		reply = Body{"type": "read_ok", "value": sum(up) - sum(down)}
	}
	return
}

func merge(mine, theirs map[string]int) {
	for node, count := range theirs {
		if count > mine[node] {
			mine[node] = count
		}
	}
}

func sum(counts map[string]int) (sum int) {
	for _, count := range counts {
		sum += count
	}
	return
}
