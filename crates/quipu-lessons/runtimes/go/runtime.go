// The runtime of a node. It needs no changes: your code is in main.go.
//
// It speaks Maelstrom's protocol, one JSON message per line on stdin and stdout. Write logs with log.Println.

// The next line selects the faster of Quipu's two ways to run Go in virtual time.
//quipu:native

package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"log"
	"math/rand"
	"os"
	"sync"
	"time"
)

// callTimeout is the time that Call waits for an answer.
const callTimeout = time.Second

// startTimeout is the time after which the handler of "start" counts as waiting, for example for a channel.
const startTimeout = 100 * time.Millisecond

// A Body is a message to send: its "type" and its other fields.
type Body map[string]any

// An Error is the failure of a call, with one of Maelstrom's error codes.
type Error int

// The errors that a store causes. After ErrTimeout, the operation may have happened.
const (
	ErrTimeout            Error = 0
	ErrKeyDoesNotExist    Error = 20
	ErrPreconditionFailed Error = 22
)

func (code Error) Error() string {
	switch code {
	case ErrTimeout:
		return "no answer in time"
	case ErrKeyDoesNotExist:
		return "the key does not exist"
	case ErrPreconditionFailed:
		return "the key has another value"
	}
	return fmt.Sprint("error ", int(code))
}

// A Context describes the node and the event that is being handled. Its methods are safe for concurrent use.
type Context struct {
	Me    string   // The name of this node.
	Nodes []string // The names of all nodes.
	Peers []string // The names of all other nodes.
	From  string   // The sender of the event. It is empty for "start" and "timer".

	node    *runtimeNode
	request *int   // The event's msg_id, if it has one.
	onWait  func() // Called before the handler waits.
}

// Run calls handle for each event, each time in a new goroutine. Protect shared variables with a mutex.
//
// The events are {"type": "start"}, {"type": "timer", "name": ...} and the bodies of messages, decoded into E.
// The others are held back until the handler of "start" returns or waits.
// If the handler of a request returns an error, the sender learns that the outcome is unknown.
func Run[E any](handle func(*Context, E) error) {
	log.SetFlags(0)
	node := &runtimeNode{calls: map[int]chan received{}, started: make(chan struct{}), began: time.Now()}
	node.handle = func(cx *Context, body []byte) error {
		var event E
		if err := json.Unmarshal(body, &event); err != nil {
			log.Fatalf("The message %s does not fit the type %T: %v", body, event, err)
		}
		return handle(cx, event)
	}
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 1<<30)
	for lines.Scan() {
		node.receive(lines.Bytes())
	}
	if err := lines.Err(); err != nil {
		log.Fatalf("Cannot read stdin: %v", err)
	}
}

// Reply answers the sender of the event.
func (cx *Context) Reply(body Body) {
	if cx.From == "" {
		log.Panic(`The events "start" and "timer" have no sender to reply to.`)
	}
	if cx.request != nil {
		body = body.with("in_reply_to", *cx.request)
	}
	cx.Send(cx.From, body)
}

// Send sends a message to another node. It may be lost, late or duplicated.
func (cx *Context) Send(to string, body Body) {
	line, err := json.Marshal(runtimeMessage{cx.Me, to, body})
	if err != nil {
		log.Panicf("Cannot encode the message to %s: %v", to, err)
	}
	if _, err := os.Stdout.Write(append(line, '\n')); err != nil {
		log.Fatalf("Cannot write to stdout: %v", err)
	}
}

// Call sends a request to a node or a service, and waits a second for its reply.
// It decodes the reply into the pointer reply, unless that is nil.
func (cx *Context) Call(to string, body Body, reply any) error {
	id, answered := cx.node.openCall()
	defer cx.node.closeCall(id)
	timeout := time.NewTimer(callTimeout)
	defer timeout.Stop()

	cx.Send(to, body.with("msg_id", id))
	cx.onWait()
	select {
	case <-timeout.C:
		return ErrTimeout
	case answer := <-answered:
		if answer.Type == "error" {
			return answer.Code
		}
		if reply == nil {
			return nil
		}
		if err := json.Unmarshal(answer.body, reply); err != nil {
			log.Panicf("The reply %s of %s does not fit its variable: %v", answer.body, to, err)
		}
		return nil
	}
}

// After delivers the event {"type": "timer", "name": name} once, after a delay of at least a millisecond.
func (cx *Context) After(delay time.Duration, name string) {
	body, _ := json.Marshal(Body{"type": "timer", "name": name}) // Strings always have an encoding.
	time.AfterFunc(max(delay, time.Millisecond), func() { cx.node.deliver("", nil, body) })
}

// Sleep waits for at least a millisecond. Other events are handled meanwhile.
func (cx *Context) Sleep(delay time.Duration) {
	cx.onWait()
	time.Sleep(max(delay, time.Millisecond))
}

// Now returns the time since the node started.
func (cx *Context) Now() time.Duration {
	return time.Since(cx.node.began)
}

// Random returns a number in [0, 1). In virtual time, the seed determines it, like all of math/rand.
func (cx *Context) Random() float64 {
	return rand.Float64()
}

// with returns a copy of the body with one more field.
func (body Body) with(name string, value any) Body {
	extended := Body{}
	for name, value := range body {
		extended[name] = value
	}
	extended[name] = value
	return extended
}

// runtimeMessage is a message on stdout.
type runtimeMessage struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body Body   `json:"body"`
}

// received holds a message's body, and its fields that belong to the protocol.
type received struct {
	Type    string
	ID      *int     `json:"msg_id"`
	ReplyTo *int     `json:"in_reply_to"`
	Me      string   `json:"node_id"`
	Nodes   []string `json:"node_ids"`
	Code    Error

	body json.RawMessage
}

// runtimeNode holds what the contexts of all events share.
type runtimeNode struct {
	handle   func(*Context, []byte) error
	began    time.Time
	identity Context       // Set by "init".
	started  chan struct{} // Closed when events may follow "start".

	mutex  sync.Mutex // Guards the fields below.
	lastID int
	calls  map[int]chan received // The open calls, by msg_id.
}

// receive passes on one line of input. It never waits, because a handler may need the next line.
func (node *runtimeNode) receive(line []byte) {
	var envelope struct {
		Src  string
		Body json.RawMessage
	}
	var message received
	if json.Unmarshal(line, &envelope) != nil || json.Unmarshal(envelope.Body, &message) != nil {
		log.Fatalf("This line is not a message of Maelstrom's protocol: %s", line)
	}
	message.body = envelope.Body

	switch {
	case message.ReplyTo != nil:
		// A reply that comes late or twice finds no open call.
		if answered := node.closeCall(*message.ReplyTo); answered != nil {
			answered <- message
		}
	case message.Type == "init":
		node.initialize(envelope.Src, message)
	default:
		go node.deliver(envelope.Src, message.ID, message.body)
	}
}

// initialize answers "init". The first one starts the node.
func (node *runtimeNode) initialize(from string, message received) {
	cx := Context{Me: message.Me, Nodes: message.Nodes, node: node}
	for _, name := range cx.Nodes {
		if name != cx.Me {
			cx.Peers = append(cx.Peers, name)
		}
	}
	cx.Send(from, Body{"type": "init_ok", "in_reply_to": message.ID})
	if node.identity.node != nil {
		return
	}

	cx.onWait = sync.OnceFunc(func() { close(node.started) })
	node.identity = cx
	go func() {
		defer time.AfterFunc(startTimeout, cx.onWait).Stop()
		node.run(&cx, []byte(`{"type":"start"}`))
		cx.onWait()
	}()
}

// deliver handles an event that follows "start".
func (node *runtimeNode) deliver(from string, request *int, body []byte) {
	<-node.started
	cx := node.identity
	cx.From, cx.request = from, request
	node.run(&cx, body)
}

// run calls the handler. A failed call is a normal part of a run, and any other error ends the node.
func (node *runtimeNode) run(cx *Context, body []byte) {
	err := node.handle(cx, body)
	if err == nil {
		return
	}
	if !errors.As(err, new(Error)) {
		log.Fatalf("The handler of %s failed: %v", body, err)
	}
	text := fmt.Sprint("not caught: ", err)
	log.Println(text)
	if cx.request != nil {
		// Code 13 leaves open whether the request was carried out.
		cx.Reply(Body{"type": "error", "code": 13, "text": text})
	}
}

// openCall returns a new msg_id, and the channel for its reply.
func (node *runtimeNode) openCall() (int, chan received) {
	node.mutex.Lock()
	defer node.mutex.Unlock()
	node.lastID++
	node.calls[node.lastID] = make(chan received, 1)
	return node.lastID, node.calls[node.lastID]
}

// closeCall returns the channel of a call that was still open, or nil.
func (node *runtimeNode) closeCall(id int) chan received {
	node.mutex.Lock()
	defer node.mutex.Unlock()
	answered := node.calls[id]
	delete(node.calls, id)
	return answered
}
