// The logs are in the memory of one node. Commits are forgotten.
package main

import "sync"

// An Event has the fields of all events that the node handles.
type Event struct {
	Type    string
	Key     string
	Msg     int
	Offsets map[string]int
	Keys    []string
}

var (
	mutex sync.Mutex              // Guards the variables below.
	logs  = map[string][][2]int{} // Pairs of offset and message.
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	mutex.Lock()
	defer mutex.Unlock()
	switch event.Type {
	case "send":
		offset := len(logs[event.Key])
		logs[event.Key] = append(logs[event.Key], [2]int{offset, event.Msg})
		cx.Reply(Body{"type": "send_ok", "offset": offset})
	case "poll":
		msgs := map[string][][2]int{}
		for key, offset := range event.Offsets {
			if offset < len(logs[key]) {
				msgs[key] = logs[key][offset:]
			}
		}
		cx.Reply(Body{"type": "poll_ok", "msgs": msgs})
	case "commit_offsets":
		cx.Reply(Body{"type": "commit_offsets_ok"})
	case "list_committed_offsets":
		cx.Reply(Body{"type": "list_committed_offsets_ok", "offsets": map[string]int{}})
	}
	return nil
}
