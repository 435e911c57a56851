// The write with the highest number wins.
package main

import (
	"fmt"
	"sync"
	"time"
)

// A Write with the number 0 stands for an empty register.
type Write struct {
	Number int    `json:"number"`
	Author string `json:"author"`
	Value  any    `json:"value"`
}

// An Event has the fields of all events that the node handles.
type Event struct {
	Type  string
	Value any
	Last  Write
}

var (
	mutex sync.Mutex // Guards the variables below.
	last  Write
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
			cx.Send(peer, Body{"type": "merge", "last": last})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		if event.Last.isNewerThan(last) {
			last = event.Last
		}
	case "write":
		removed := []string{}
		if last.Number > 0 {
			removed = append(removed, last.tag())
		}
		last = Write{Number: last.Number + 1, Author: cx.Me, Value: event.Value}
		cx.Reply(Body{"type": "write_ok", "added": []string{last.tag()}, "removed": removed})
	case "read":
		values := []any{}
		if last.Number > 0 {
			values = append(values, last.Value)
		}
		cx.Reply(Body{"type": "read_ok", "values": values, "context": 0})
	}
	return nil
}

func (write Write) isNewerThan(other Write) bool {
	if write.Number != other.Number {
		return write.Number > other.Number
	}
	return write.Author > other.Author
}

func (write Write) tag() string {
	return fmt.Sprint(write.Author, "-", write.Number)
}
