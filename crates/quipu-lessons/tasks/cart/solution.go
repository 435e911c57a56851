// An OR-Set of lines.
package main

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

type Event struct {
	Type     string
	Product  string
	Quantity int
	Lines    map[string]Line
	Seen     map[string]int
}

type Line struct {
	Product  string
	Quantity int
	IsSet    bool
}

var lines, seen = map[string]Line{}, map[string]int{}

func init() {
	every(200*time.Millisecond, func() {
		for _, peer := range peers {
			send(peer, Body{"type": "merge", "lines": lines, "seen": seen})
		}
	})
}

func handle(event Event) (reply Body, err error) {
	added, removed := []string{}, []string{}
	switch event.Type {
	case "merge":
		merge(event.Lines, event.Seen)
		return
	case "read":
		return Body{"type": "read_ok", "lines": quantities()}, nil
	case "set_quantity", "remove_item", "checkout":
		removed = remove(event.Product)
	}
	if event.Type == "add_item" || event.Type == "set_quantity" {
		name := newName()
		lines[name] = Line{event.Product, event.Quantity, event.Type == "set_quantity"}
		added = append(added, name)
	}
	return Body{"type": event.Type + "_ok", "added": added, "removed": removed}, nil
}

// Removes the lines of a product, or all without a product. Returns their names.
func remove(product string) []string {
	removed := []string{}
	for name, line := range lines {
		if product == "" || line.Product == product {
			removed = append(removed, name)
			delete(lines, name)
		}
	}
	return removed
}

// Returns the quantity of each product: its additions, and the largest of its settings.
func quantities() map[string]int {
	sums, set := map[string]int{}, map[string]int{}
	for _, line := range lines {
		if !line.IsSet {
			sums[line.Product] += line.Quantity
		} else if line.Quantity >= set[line.Product] {
			set[line.Product] = line.Quantity
		}
	}
	for product, quantity := range set {
		sums[product] += quantity
	}
	return sums
}

// True if the node that sent `seen` has had the change, even if it was removed since.
func covers(seen map[string]int, name string) bool {
	node, number, _ := strings.Cut(name, "-")
	count, _ := strconv.Atoi(number)
	return count <= seen[node]
}

// Drops what the others have removed, and takes what is new here.
func merge(theirs map[string]Line, theirSeen map[string]int) {
	for name := range lines {
		if _, isThere := theirs[name]; !isThere && covers(theirSeen, name) {
			delete(lines, name)
		}
	}
	for name, line := range theirs {
		if !covers(seen, name) {
			lines[name] = line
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
