package maelstrom

import (
	"context"
	"encoding/json"
)

const service = "seq-kv"

// KV is a client of the store seq-kv.
type KV struct{ node *Node }

// NewSeqKV returns a client that sends its requests through a node.
func NewSeqKV(node *Node) *KV {
	return &KV{node}
}

// ReadInt returns the number in a key.
func (store *KV) ReadInt(ctx context.Context, key string) (int, error) {
	body, err := store.node.call(ctx, service, map[string]any{"type": "read", "key": key})
	if err != nil {
		return 0, err
	}
	var reply struct{ Value int }
	err = json.Unmarshal(body, &reply)
	return reply.Value, err
}

// Write sets a key.
func (store *KV) Write(ctx context.Context, key string, value any) error {
	_, err := store.node.call(ctx, service, map[string]any{"type": "write", "key": key, "value": value})
	return err
}

// CompareAndSwap sets a key if it has the value from. With creates, it also sets a key that does not exist.
func (store *KV) CompareAndSwap(ctx context.Context, key string, from, to any, creates bool) error {
	request := map[string]any{"type": "cas", "key": key, "from": from, "to": to, "create_if_not_exists": creates}
	_, err := store.node.call(ctx, service, request)
	return err
}
