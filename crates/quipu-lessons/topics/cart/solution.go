// An OR-Set of lines.
package main

import (
	"fmt"
	"strconv"
	"strings"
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
	Seen     map[string]int
}

var (
	mutex sync.Mutex // Guards the variables below.
	lines = map[string]Line{}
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
			cx.Send(peer, Body{"type": "merge", "lines": lines, "seen": seen})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		merge(event.Lines, event.Seen)
	case "add_item":
		tag := newTag(cx.Me)
		lines[tag] = Line{Product: event.Product, Quantity: event.Quantity}
		cx.Reply(Body{"type": "add_item_ok", "added": []string{tag}, "removed": []string{}})
	case "set_quantity":
		removed := remove(event.Product)
		tag := newTag(cx.Me)
		lines[tag] = Line{Product: event.Product, Quantity: event.Quantity, IsSet: true}
		cx.Reply(Body{"type": "set_quantity_ok", "added": []string{tag}, "removed": removed})
	case "remove_item":
		removed := remove(event.Product)
		cx.Reply(Body{"type": "remove_item_ok", "added": []string{}, "removed": removed})
	case "checkout":
		removed := remove("")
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

// covers reports whether the node that sent seen has had the change, even if it was removed since.
func covers(seen map[string]int, tag string) bool {
	node, digits, _ := strings.Cut(tag, "-")
	number, err := strconv.Atoi(digits)
	return err == nil && number <= seen[node]
}

// merge drops what the others have removed, and takes what is new here.
func merge(theirs map[string]Line, theirSeen map[string]int) {
	for tag := range lines {
		if _, isThere := theirs[tag]; !isThere && covers(theirSeen, tag) {
			delete(lines, tag)
		}
	}
	for tag, value := range theirs {
		if !covers(seen, tag) {
			lines[tag] = value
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
