// A multi-value register: a write replaces only what its client has read.
package main

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type    string
	Value   any
	Context []string
	Values  map[string]any
	Seen    map[string]int
}

var (
	mutex  sync.Mutex // Guards the variables below.
	values = map[string]any{}
	seen   = map[string]int{}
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
			cx.Send(peer, Body{"type": "merge", "values": values, "seen": seen})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		merge(event.Values, event.Seen)
	case "write":
		// A write without a context replaces all values.
		removed := []string{}
		for name := range values {
			if event.Context == nil || slices.Contains(event.Context, name) {
				removed = append(removed, name)
				delete(values, name)
			}
		}
		name := newName(cx.Me)
		values[name] = event.Value
		cx.Reply(Body{"type": "write_ok", "added": []string{name}, "removed": removed})
	case "read":
		names, shown := []string{}, []any{}
		for name, value := range values {
			names, shown = append(names, name), append(shown, value)
		}
		cx.Reply(Body{"type": "read_ok", "values": shown, "context": names})
	}
	return nil
}

// covers reports whether the node that sent seen has had the change, even if it was removed since.
func covers(seen map[string]int, name string) bool {
	node, digits, _ := strings.Cut(name, "-")
	number, err := strconv.Atoi(digits)
	return err == nil && number <= seen[node]
}

// merge drops what the others have removed, and takes what is new here.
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
		seen[node] = max(seen[node], count)
	}
}

// newName returns a name that no other change has.
func newName(me string) string {
	seen[me]++
	return fmt.Sprint(me, "-", seen[me])
}
