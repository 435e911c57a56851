// A grow-only counter in one key of seq-kv, updated by compare-and-swap.
//
// It loses no update, and yet it fails many tests: its reads can be stale.
package main

import (
	"context"
	"encoding/json"
	"log"
	"time"

	maelstrom "github.com/jepsen-io/maelstrom/demo/go"
)

// timeout limits the time for one client request.
const timeout = 4 * time.Second

type counter struct {
	node  *maelstrom.Node
	store *maelstrom.KV
}

// add retries until no other node has changed the total between the read and the swap.
func (c *counter) add(ctx context.Context, delta int) error {
	for {
		total, err := c.value(ctx, "total")
		if err != nil {
			return err
		}
		err = c.store.CompareAndSwap(ctx, "total", total, total+delta, true)
		if maelstrom.ErrorCode(err) != maelstrom.PreconditionFailed {
			return err
		}
	}
}

// read returns the total.
func (c *counter) read(ctx context.Context) (int, error) {
	return c.value(ctx, "total")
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
