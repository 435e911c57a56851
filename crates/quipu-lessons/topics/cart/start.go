// The newest cart replaces the others.
package main

import (
	"fmt"
	"sync"
	"time"
)

// A Line adds to the quantity of a product, or sets it.
type Line struct {
	Product  string `json:"product"`
	Quantity int    `json:"quantity"`
	IsSet    bool   `json:"isSet"`
}

// An Event has the fields of all events that the node handles.
type Event struct {
	Type     string
	Product  string
	Quantity int
	Lines    map[string]Line
	Version  int
	Author   string
}

var (
	mutex   sync.Mutex // Guards the variables below.
	lines   = map[string]Line{}
	version int
	author  string
	made    int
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
			cx.Send(peer, Body{"type": "merge", "lines": lines, "version": version, "author": author})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		if event.Version > version || event.Version == version && event.Author > author {
			lines, version, author = event.Lines, event.Version, event.Author
		}
	case "add_item":
		tag := newTag(cx.Me)
		lines[tag] = Line{Product: event.Product, Quantity: event.Quantity}
		version, author = version+1, cx.Me
		cx.Reply(Body{"type": "add_item_ok", "added": []string{tag}, "removed": []string{}})
	case "set_quantity":
		removed := remove(event.Product)
		tag := newTag(cx.Me)
		lines[tag] = Line{Product: event.Product, Quantity: event.Quantity, IsSet: true}
		version, author = version+1, cx.Me
		cx.Reply(Body{"type": "set_quantity_ok", "added": []string{tag}, "removed": removed})
	case "remove_item":
		removed := remove(event.Product)
		version, author = version+1, cx.Me
		cx.Reply(Body{"type": "remove_item_ok", "added": []string{}, "removed": removed})
	case "checkout":
		removed := remove("")
		version, author = version+1, cx.Me
		cx.Reply(Body{"type": "checkout_ok", "added": []string{}, "removed": removed})
	case "read":
		cx.Reply(Body{"type": "read_ok", "lines": quantities()})
	}
	return nil
}

// remove removes the lines of a product, or all for "", and returns their tags.
func remove(product string) []string {
	removed := []string{}
	for tag, line := range lines {
		if product == "" || line.Product == product {
			removed = append(removed, tag)
			delete(lines, tag)
		}
	}
	return removed
}

// quantities returns the quantity of each product: its additions, and the largest of its settings.
func quantities() map[string]int {
	added, set := map[string]int{}, map[string]int{}
	for _, line := range lines {
		if line.IsSet {
			set[line.Product] = max(set[line.Product], line.Quantity)
		} else {
			added[line.Product] += line.Quantity
		}
	}
	for product, quantity := range set {
		added[product] += quantity
	}
	return added
}

// newTag returns a tag that no other change has.
func newTag(me string) string {
	made++
	return fmt.Sprint(me, "-", made)
}
