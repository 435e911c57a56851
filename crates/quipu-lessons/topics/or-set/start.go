// Each add has a tag. The merge is a union.
package main

import (
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type    string
	Element any
	Adds    map[string]any
}

var (
	mutex sync.Mutex // Guards the variables below.
	adds  = map[string]any{}
	made  int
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
			cx.Send(peer, Body{"type": "merge", "adds": adds})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		maps.Copy(adds, event.Adds)
	case "add":
		made++
		tag := fmt.Sprint(cx.Me, "-", made)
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
