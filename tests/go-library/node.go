// Package maelstrom stands in for Maelstrom's Go library, so that CI can run examples/go without a download.
//
// It has only the functions that the examples call, with the signatures of the official ones.
package maelstrom

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
)

// The codes of Maelstrom's errors.
const (
	Crash              = 13
	KeyDoesNotExist    = 20
	PreconditionFailed = 22
)

// Message is one line of Maelstrom's protocol.
type Message struct {
	Src  string          `json:"src"`
	Dest string          `json:"dest"`
	Body json.RawMessage `json:"body"`
}

// header has the fields of a body that this package reads.
type header struct {
	Type      string   `json:"type"`
	MsgID     int      `json:"msg_id"`
	InReplyTo int      `json:"in_reply_to"`
	Code      int      `json:"code"`
	NodeID    string   `json:"node_id"`
	NodeIDs   []string `json:"node_ids"`
}

func headerOf(message Message) (fields header, err error) {
	err = json.Unmarshal(message.Body, &fields)
	return fields, err
}

// errorReply is the code of a reply of the type "error".
type errorReply int

func (code errorReply) Error() string {
	return fmt.Sprintf("error %d", int(code))
}

// ErrorCode returns the code of an error reply, and -1 for any other error.
func ErrorCode(err error) int {
	var code errorReply
	if errors.As(err, &code) {
		return int(code)
	}
	return -1
}

// Node reads messages from stdin, and handles each request in a goroutine of its own.
type Node struct {
	id       string
	ids      []string
	handlers map[string]func(Message) error

	// lock protects stdout and the fields below.
	lock    sync.Mutex
	lastID  int
	waiting map[int]chan Message
}

// NewNode returns a node without handlers.
func NewNode() *Node {
	return &Node{handlers: map[string]func(Message) error{}, waiting: map[int]chan Message{}}
}

// ID returns the name of this node.
func (n *Node) ID() string { return n.id }

// NodeIDs returns the names of all nodes.
func (n *Node) NodeIDs() []string { return n.ids }

// Handle sets the handler for one type of request.
func (n *Node) Handle(kind string, handler func(Message) error) {
	n.handlers[kind] = handler
}

// Run serves requests until stdin ends.
func (n *Node) Run() error {
	input := json.NewDecoder(os.Stdin)
	for {
		var message Message
		if err := input.Decode(&message); err == io.EOF {
			return nil
		} else if err != nil {
			return err
		}
		if err := n.dispatch(message); err != nil {
			return err
		}
	}
}

func (n *Node) dispatch(message Message) error {
	fields, err := headerOf(message)
	if err != nil {
		return err
	}

	switch handler := n.handlers[fields.Type]; {
	case fields.InReplyTo != 0:
		if caller := n.stopWaiting(fields.InReplyTo); caller != nil {
			caller <- message
		}
	case fields.Type == "init":
		n.id, n.ids = fields.NodeID, fields.NodeIDs
		return n.Reply(message, map[string]any{"type": "init_ok"})
	case handler == nil:
		return fmt.Errorf("no handler for %s", fields.Type)
	default:
		go func() {
			if err := handler(message); err != nil {
				// If this fails too, the client times out.
				_ = n.Reply(message, map[string]any{"type": "error", "code": Crash, "text": err.Error()})
			}
		}()
	}
	return nil
}

// Reply answers a request.
func (n *Node) Reply(request Message, body map[string]any) error {
	fields, err := headerOf(request)
	if err != nil {
		return err
	}
	body["in_reply_to"] = fields.MsgID
	return n.send(request.Src, body)
}

// call sends a request, and returns the body of its reply.
func (n *Node) call(ctx context.Context, dest string, body map[string]any) (json.RawMessage, error) {
	replies := make(chan Message, 1)
	n.lock.Lock()
	n.lastID++
	id := n.lastID
	n.waiting[id] = replies
	n.lock.Unlock()
	defer n.stopWaiting(id)

	body["msg_id"] = id
	if err := n.send(dest, body); err != nil {
		return nil, err
	}

	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case reply := <-replies:
		fields, err := headerOf(reply)
		if err == nil && fields.Type == "error" {
			err = errorReply(fields.Code)
		}
		return reply.Body, err
	}
}

// stopWaiting forgets a request, and returns the channel for its reply, or nil.
func (n *Node) stopWaiting(id int) chan Message {
	n.lock.Lock()
	defer n.lock.Unlock()
	caller := n.waiting[id]
	delete(n.waiting, id)
	return caller
}

func (n *Node) send(dest string, body map[string]any) error {
	n.lock.Lock()
	defer n.lock.Unlock()
	return json.NewEncoder(os.Stdout).Encode(map[string]any{"src": n.id, "dest": dest, "body": body})
}
