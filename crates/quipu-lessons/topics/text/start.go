// Edits are sent with their position.
package main

import (
	"slices"
	"sync"
)

// An Event has the fields of all events that the node handles.
type Event struct {
	Type     string
	Position int
	Length   int
	Text     string
}

var (
	mutex   sync.Mutex // Guards the variables below.
	letters []rune
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "edit":
		replace(event.Position, event.Length, event.Text)
	case "insert":
		if event.Position > len(letters) {
			cx.Reply(beyond)
			break
		}
		after, before := letterAt(event.Position-1), letterAt(event.Position)
		edit(cx, event.Position, 0, event.Text)
		cx.Reply(Body{"type": "insert_ok", "after": after, "before": before})
	case "delete":
		end := event.Position + event.Length
		if end > len(letters) {
			cx.Reply(beyond)
			break
		}
		deleted := string(letters[event.Position:end])
		edit(cx, event.Position, event.Length, "")
		cx.Reply(Body{"type": "delete_ok", "text": deleted})
	case "read":
		cx.Reply(Body{"type": "read_ok", "text": string(letters)})
	}
	return nil
}

var beyond = Body{"type": "error", "code": 22, "text": "beyond the end of the text"}

// edit edits the text here and tells the others.
func edit(cx *Context, position, length int, text string) {
	replace(position, length, text)
	for _, peer := range cx.Peers {
		cx.Send(peer, Body{"type": "edit", "position": position, "length": length, "text": text})
	}
}

func replace(position, length int, text string) {
	start, end := min(position, len(letters)), min(position+length, len(letters))
	letters = slices.Replace(letters, start, end, []rune(text)...)
}

// letterAt returns a letter as a string, or nil outside the text.
func letterAt(position int) any {
	if position < 0 || position >= len(letters) {
		return nil
	}
	return string(letters[position])
}
