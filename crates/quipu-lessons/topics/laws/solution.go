// Each merge is a maximum. `a` is this node's value, `b` was received.
package main

import (
	"encoding/json"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"
)

// mergeLikes merges the likes that each node has counted, such as {"n0": 2, "n1": 1}.
func mergeLikes(a, b map[string]int) map[string]int {
	merged := maps.Clone(a)
	for node, count := range b {
		merged[node] = max(a[node], count)
	}
	return merged
}

// A Title has the time of its edit.
type Title struct {
	Time int    `json:"time"`
	Text string `json:"text"`
}

func mergeTitle(a, b Title) Title {
	if b.Time > a.Time || b.Time == a.Time && b.Text > a.Text {
		return b
	}
	return a
}

// mergeStatus merges "draft", "published" and "hidden".
func mergeStatus(a, b string) string {
	order := []string{"draft", "published", "hidden"}
	if slices.Index(order, b) > slices.Index(order, a) {
		return b
	}
	return a
}

// An Event has the fields of all events that the node handles.
type Event struct {
	Type   string
	Delta  int
	Counts map[string]int
	Field  string
	A, B   json.RawMessage
}

var (
	mutex  sync.Mutex // Guards the variables below.
	counts = map[string]int{}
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
			cx.Send(peer, Body{"type": "merge", "counts": counts})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		counts = mergeLikes(counts, event.Counts)
	case "add":
		counts[cx.Me] += event.Delta
		cx.Reply(Body{"type": "add_ok"})
	case "read":
		cx.Reply(Body{"type": "read_ok", "value": sum(counts)})
	case "combine":
		// The check of the laws calls the merges with this request.
		switch event.Field {
		case "likes":
			return combine(cx, event, mergeLikes)
		case "title":
			return combine(cx, event, mergeTitle)
		case "status":
			return combine(cx, event, mergeStatus)
		}
	}
	return nil
}

func combine[T any](cx *Context, event Event, merge func(a, b T) T) error {
	var a, b T
	if err := errors.Join(json.Unmarshal(event.A, &a), json.Unmarshal(event.B, &b)); err != nil {
		return err
	}
	cx.Reply(Body{"type": "combine_ok", "value": merge(a, b)})
	return nil
}

func sum(counts map[string]int) int {
	total := 0
	for _, count := range counts {
		total += count
	}
	return total
}
