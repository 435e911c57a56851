// A multi-value register: a write replaces only what its client has read.
package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

type Event struct {
	Type    string
	Value   any
	Context []string
	Values  map[string]any
	Seen    map[string]int
}

var values, seen = map[string]any{}, map[string]int{}

func init() {
	every(200*time.Millisecond, func() {
		for _, peer := range peers {
			send(peer, Body{"type": "merge", "values": values, "seen": seen})
		}
	})
}

func handle(event Event) (reply Body, err error) {
	switch event.Type {
	case "merge":
		merge(event.Values, event.Seen)
	case "write":
		removed := remove(event.Context)
		name := newName()
		values[name] = event.Value
		reply = Body{"type": "write_ok", "added": []string{name}, "removed": removed}
	case "read":
		names, shown := []string{}, []any{}
		for name, value := range values {
			names, shown = append(names, name), append(shown, value)
		}
		reply = Body{"type": "read_ok", "values": shown, "context": names}
	}
	return
}

// Removes the values that a client has read, or all without a context. Returns their names.
func remove(context []string) []string {
	if context == nil {
		for name := range values {
			context = append(context, name)
		}
	}
	removed := []string{}
	for _, name := range context {
		if _, isHere := values[name]; isHere {
			removed = append(removed, name)
			delete(values, name)
		}
	}
	return removed
}

// True if the node that sent `seen` has had the change, even if it was removed since.
func covers(seen map[string]int, name string) bool {
	node, number, _ := strings.Cut(name, "-")
	count, _ := strconv.Atoi(number)
	return count <= seen[node]
}

// Drops what the others have removed, and takes what is new here.
func merge(theirs map[string]any, theirSeen map[string]int) {
	for name := range values {
		if _, isThere := theirs[name]; !isThere && covers(theirSeen, name) {
			delete(values, name)
		}
	}
	for name, value := range theirs {
		if !covers(seen, name) {
			values[name] = value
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
