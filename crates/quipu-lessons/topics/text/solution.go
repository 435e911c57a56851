// An RGA: each letter has a name and names the letter before it.
package main

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"
)

// A Letter names the letter before it, or "" at the start. It stays as a tombstone after its deletion.
type Letter struct {
	Text    string `json:"text"`
	After   string `json:"after"`
	Deleted bool   `json:"deleted"`
}

// An Event has the fields of all events that the node handles.
type Event struct {
	Type     string
	Position int
	Length   int
	Text     string
	Letters  map[string]*Letter
	Newest   int
}

var (
	mutex   sync.Mutex // Guards the variables below.
	letters = map[string]*Letter{}
	newest  int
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
			cx.Send(peer, Body{"type": "merge", "letters": letters, "newest": newest})
		}
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		for name, letter := range event.Letters {
			if letters[name] == nil || letter.Deleted {
				letters[name] = letter
			}
		}
		newest = max(newest, event.Newest)
	case "insert":
		shown := inOrder()
		if event.Position > len(shown) {
			cx.Reply(beyond)
			break
		}
		last := ""
		if event.Position > 0 {
			last = shown[event.Position-1]
		}
		insert(cx.Me, event.Text, last)
		after, before := letterAt(shown, event.Position-1), letterAt(shown, event.Position)
		cx.Reply(Body{"type": "insert_ok", "after": after, "before": before})
	case "delete":
		shown, end := inOrder(), event.Position+event.Length
		if end > len(shown) {
			cx.Reply(beyond)
			break
		}
		for _, name := range shown[event.Position:end] {
			letters[name].Deleted = true
		}
		cx.Reply(Body{"type": "delete_ok", "text": textOf(shown[event.Position:end])})
	case "read":
		cx.Reply(Body{"type": "read_ok", "text": textOf(inOrder())})
	}
	return nil
}

var beyond = Body{"type": "error", "code": 22, "text": "beyond the end of the text"}

func insert(me, text, after string) {
	for _, letter := range text {
		newest++
		// With leading zeros, names sort by age.
		name := fmt.Sprintf("%09d-%s", newest, me)
		letters[name] = &Letter{Text: string(letter), After: after}
		after = name
	}
}

// inOrder returns the names of the visible letters. Of several letters after the same one, the newest comes first.
func inOrder() []string {
	after := map[string][]string{}
	for name, letter := range letters {
		after[letter.After] = append(after[letter.After], name)
	}
	for _, names := range after {
		slices.Sort(names)
	}
	var shown []string
	for open := after[""]; len(open) > 0; {
		name := open[len(open)-1]
		if !letters[name].Deleted {
			shown = append(shown, name)
		}
		open = append(open[:len(open)-1], after[name]...)
	}
	return shown
}

// letterAt returns a letter as a string, or nil outside the text.
func letterAt(shown []string, position int) any {
	if position < 0 || position >= len(shown) {
		return nil
	}
	return letters[shown[position]].Text
}

func textOf(names []string) string {
	var text strings.Builder
	for _, name := range names {
		text.WriteString(letters[name].Text)
	}
	return text.String()
}
