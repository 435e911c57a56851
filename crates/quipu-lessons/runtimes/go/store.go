// The key-value services. This file belongs to the runtime and needs no changes.

package main

import "errors"

// A Store is a key-value service. Keys and values are anything that encoding/json can encode.
type Store struct {
	cx      *Context
	service string
}

// KV returns the store "seq-kv", "lin-kv" or "lww-kv".
func (cx *Context) KV(service string) Store {
	return Store{cx, service}
}

// Read decodes the key's value into the pointer value. If the key does not exist, value stays as it is.
func (store Store) Read(key, value any) error {
	err := store.cx.Call(store.service, Body{"type": "read", "key": key}, &struct{ Value any }{value})
	if errors.Is(err, ErrKeyDoesNotExist) {
		return nil
	}
	return err
}

// Write sets the key's value.
func (store Store) Write(key, value any) error {
	return store.cx.Call(store.service, Body{"type": "write", "key": key, "value": value}, nil)
}

// CAS replaces the value from with to, or creates the key with the value to.
// It returns ErrPreconditionFailed if the key has another value.
func (store Store) CAS(key, from, to any) error {
	body := Body{"type": "cas", "key": key, "from": from, "to": to, "create_if_not_exists": true}
	return store.cx.Call(store.service, body, nil)
}
