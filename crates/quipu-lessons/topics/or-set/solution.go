// An OR-Set: adds by tag, and a summary of all tags that the node has seen.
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
	Element any
	Adds    map[string]any
	Seen    map[string]int
}

var (
	mutex sync.Mutex // Guards the variables below.
	adds  = map[string]any{}
	seen  = map[string]int{}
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
			cx.Send(peer, Body{"type": "merge", "adds": adds, "seen": seen})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		merge(event.Adds, event.Seen)
	case "add":
		tag := newTag(cx.Me)
		adds[tag] = event.Element
		cx.Reply(Body{"type": "add_ok", "added": []string{tag}, "removed": []string{}})
	case "remove":
		removed := []string{}
		for tag, element := range adds {
			if element == event.Element {
				removed = append(removed, tag)
				delete(adds, tag)
			}
		}
		cx.Reply(Body{"type": "remove_ok", "added": []string{}, "removed": removed})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": elements()})
	}
	return nil
}

// elements returns each element once.
func elements() []any {
	unique := []any{}
	for _, element := range adds {
		if !slices.Contains(unique, element) {
			unique = append(unique, element)
		}
	}
	return unique
}

// covers reports whether the node that sent seen has had the change, even if it was removed since.
func covers(seen map[string]int, tag string) bool {
	node, digits, _ := strings.Cut(tag, "-")
	number, err := strconv.Atoi(digits)
	return err == nil && number <= seen[node]
}

// merge drops what the others have removed, and takes what is new here.
func merge(theirs map[string]any, theirSeen map[string]int) {
	for tag := range adds {
		if _, isThere := theirs[tag]; !isThere && covers(theirSeen, tag) {
			delete(adds, tag)
		}
	}
	for tag, value := range theirs {
		if !covers(seen, tag) {
			adds[tag] = value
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
