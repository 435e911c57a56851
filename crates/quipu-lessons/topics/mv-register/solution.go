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
		for tag := range values {
			if event.Context == nil || slices.Contains(event.Context, tag) {
				removed = append(removed, tag)
				delete(values, tag)
			}
		}
		tag := newTag(cx.Me)
		values[tag] = event.Value
		cx.Reply(Body{"type": "write_ok", "added": []string{tag}, "removed": removed})
	case "read":
		tags, shown := []string{}, []any{}
		for tag, value := range values {
			tags, shown = append(tags, tag), append(shown, value)
		}
		cx.Reply(Body{"type": "read_ok", "values": shown, "context": tags})
	}
	return nil
}

// covers reports whether the node that sent seen has had the change, even if it was removed since.
func covers(seen map[string]int, tag string) bool {
	node, digits, _ := strings.Cut(tag, "-")
	number, err := strconv.Atoi(digits)
	return err == nil && number <= seen[node]
}

// merge drops what the others have removed, and takes what is new here.
func merge(theirs map[string]any, theirSeen map[string]int) {
	for tag := range values {
		if _, isThere := theirs[tag]; !isThere && covers(theirSeen, tag) {
			delete(values, tag)
		}
	}
	for tag, value := range theirs {
		if !covers(seen, tag) {
			values[tag] = value
		}
	}
	for node, count := range theirSeen {
		seen[node] = max(seen[node], count)
	}
}

// newTag returns a tag that no other change has.
func newTag(me string) string {
	seen[me]++
	return fmt.Sprint(me, "-", seen[me])
}
