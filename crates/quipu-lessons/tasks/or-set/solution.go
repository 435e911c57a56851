// An OR-Set: adds by name, and a summary of all names that the node has seen.
package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

type Event struct {
	Type    string
	Element any
	Adds    map[string]any
	Seen    map[string]int
}

var adds, seen = map[string]any{}, map[string]int{}

func init() {
	every(200*time.Millisecond, func() {
		for _, peer := range peers {
			send(peer, Body{"type": "merge", "adds": adds, "seen": seen})
		}
	})
}

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "merge":
		merge(event.Adds, event.Seen)
	case "add":
		name := newName()
		adds[name] = event.Element
		reply = Body{"type": "add_ok", "added": []string{name}, "removed": []string{}}
	case "remove":
		removed := []string{}
		for name, element := range adds {
			if element == event.Element {
				removed = append(removed, name)
				delete(adds, name)
			}
		}
		reply = Body{"type": "remove_ok", "added": []string{}, "removed": removed}
	case "read":
		reply = Body{"type": "read_ok", "value": elements()}
	}
	return
}

// Returns each element once.
func elements() []any {
	known, elements := map[any]bool{}, []any{}
	for _, element := range adds {
		if !known[element] {
			known[element] = true
			elements = append(elements, element)
		}
	}
	return elements
}

// True if the node that sent `seen` has had the change, even if it was removed since.
func covers(seen map[string]int, name string) bool {
	node, number, _ := strings.Cut(name, "-")
	count, _ := strconv.Atoi(number)
	return count <= seen[node]
}

// Drops what the others have removed, and takes what is new here.
func merge(theirs map[string]any, theirSeen map[string]int) {
	for name := range adds {
		if _, isThere := theirs[name]; !isThere && covers(theirSeen, name) {
			delete(adds, name)
		}
	}
	for name, element := range theirs {
		if !covers(seen, name) {
			adds[name] = element
		}
	}
	for node, count := range theirSeen {
		if count > seen[node] {
			seen[node] = count
		}
	}
}

// Returns a name that no other change has.
func newName() string {
	seen[me]++
	return fmt.Sprint(me, "-", seen[me])
}
