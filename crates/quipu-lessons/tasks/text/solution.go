// An RGA: each letter has a name and names the letter before it.
package main

import (
	"fmt"
	"sort"
	"strings"
	"time"
)

type Event struct {
	Type     string
	Position int
	Text     string
	Length   int
	Letters  map[string]Letter
	Deleted  map[string]bool
	Newest   int
}

type Letter struct {
	Text  string
	After string
}

var (
	letters = map[string]Letter{}
	deleted = map[string]bool{}
	newest  int
	beyond  = Body{"type": "error", "code": 22, "text": "beyond the end of the text"}
)

func init() {
	every(200*time.Millisecond, func() {
		for _, peer := range peers {
			send(peer, Body{"type": "merge", "letters": letters, "deleted": deleted, "newest": newest})
		}
	})
}

func handle(event Event) (reply Body, err error) {
	shown := inOrder()
	switch event.Type {
	case "merge":
		merge(event)
	case "insert":
		if event.Position > len(shown) {
			return beyond, nil
		}
		reply = Body{"type": "insert_ok", "after": nil, "before": nil}
		last := ""
		if event.Position > 0 {
			last = shown[event.Position-1]
			reply["after"] = letters[last].Text
		}
		if event.Position < len(shown) {
			reply["before"] = letters[shown[event.Position]].Text
		}
		insert(event.Text, last)
	case "delete":
		end := event.Position + event.Length
		if end > len(shown) {
			return beyond, nil
		}
		for _, name := range shown[event.Position:end] {
			deleted[name] = true
		}
		reply = Body{"type": "delete_ok", "text": textOf(shown[event.Position:end])}
	case "read":
		reply = Body{"type": "read_ok", "text": textOf(shown)}
	}
	return
}

func merge(event Event) {
	for name, letter := range event.Letters {
		letters[name] = letter
	}
	for name := range event.Deleted {
		deleted[name] = true
	}
	if event.Newest > newest {
		newest = event.Newest
	}
}

func insert(text, after string) {
	for _, letter := range text {
		newest++
		// The order of the names is their age.
		name := fmt.Sprintf("%09d-%s", newest, me)
		letters[name] = Letter{string(letter), after}
		after = name
	}
}

func textOf(names []string) string {
	var text strings.Builder
	for _, name := range names {
		text.WriteString(letters[name].Text)
	}
	return text.String()
}

// Returns the names of the visible letters. Of several letters after the same one, the newest comes first.
func inOrder() (shown []string) {
	after := map[string][]string{}
	for name, letter := range letters {
		after[letter.After] = append(after[letter.After], name)
	}
	var walk func(string)
	walk = func(last string) {
		names := after[last]
		sort.Sort(sort.Reverse(sort.StringSlice(names)))
		for _, name := range names {
			if !deleted[name] {
				shown = append(shown, name)
			}
			walk(name)
		}
	}
	walk("")
	return
}
