// A grow-only counter with one key of seq-kv for each node.
//
// It loses no update, and yet it fails many tests: its reads can be stale.
package main

import (
	"context"
	"encoding/json"
	"log"
	"sync"
	"time"

	maelstrom "github.com/jepsen-io/maelstrom/demo/go"
)

// timeout limits the time for one client request.
const timeout = 4 * time.Second

type counter struct {
	node  *maelstrom.Node
	store *maelstrom.KV
	// adding serializes the updates of this node's key.
	adding sync.Mutex
}

// add increases this node's key. No other node writes it, so a plain write is safe.
func (c *counter) add(ctx context.Context, delta int) error {
	c.adding.Lock()
	defer c.adding.Unlock()
	own, err := c.value(ctx, c.node.ID())
	if err != nil {
		return err
	}
	return c.store.Write(ctx, c.node.ID(), own+delta)
}

// read returns the sum of all nodes' keys.
func (c *counter) read(ctx context.Context) (int, error) {
	total := 0
	for _, id := range c.node.NodeIDs() {
		value, err := c.value(ctx, id)
		if err != nil {
			return 0, err
		}
		total += value
	}
	return total, nil
}

// value reads a key. A key that does not exist yet counts as 0.
func (c *counter) value(ctx context.Context, key string) (int, error) {
	value, err := c.store.ReadInt(ctx, key)
	if maelstrom.ErrorCode(err) == maelstrom.KeyDoesNotExist {
		return 0, nil
	}
	return value, err
}

func main() {
	node := maelstrom.NewNode()
	c := &counter{node: node, store: maelstrom.NewSeqKV(node)}

	node.Handle("add", func(request maelstrom.Message) error {
		var body struct{ Delta int }
		if err := json.Unmarshal(request.Body, &body); err != nil {
			return err
		}
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		if err := c.add(ctx, body.Delta); err != nil {
			return err
		}
		return node.Reply(request, map[string]any{"type": "add_ok"})
	})

	node.Handle("read", func(request maelstrom.Message) error {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		value, err := c.read(ctx)
		if err != nil {
			return err
		}
		return node.Reply(request, map[string]any{"type": "read_ok", "value": value})
	})

	if err := node.Run(); err != nil {
		log.Fatal(err)
	}
}
