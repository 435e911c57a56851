// Three counters, and three ways to keep one: a lock, optimistic concurrency control and a CRDT.
package main

import (
	"errors"
	"sync"
	"time"
)

// The approach of each counter: "lock", "optimistic" or "crdt".
var approaches = map[string]string{"likes": "crdt", "orders": "optimistic", "invoices": "lock"}

// lock takes the lock by a swap, so only one server can succeed.
func lock(cx *Context, store Store) error {
	for {
		if err := store.CAS("lock", "free", cx.Me); !errors.Is(err, ErrPreconditionFailed) {
			return err
		}
		cx.Sleep(time.Duration((2 + 8*cx.Random()) * float64(time.Millisecond)))
	}
}

// Each of the three ways to add returns the new total.
var ways = map[string]func(cx *Context, counter string, delta int) (int, error){
	"lock":       addWithLock,
	"optimistic": addOptimistically,
	"crdt":       addToCRDT,
}

func addWithLock(cx *Context, counter string, delta int) (int, error) {
	store := cx.KV("lin-kv")
	if err := lock(cx, store); err != nil {
		return 0, err
	}
	old := 0
	if err := store.Read(counter, &old); err != nil {
		return 0, err
	}
	if err := prepare(store, counter, old+delta); err != nil {
		return 0, err
	}
	if err := store.Write(counter, old+delta); err != nil {
		return 0, err
	}
	return old + delta, store.Write("lock", "free")
}

func addOptimistically(cx *Context, counter string, delta int) (int, error) {
	store := cx.KV("lin-kv")
	for {
		old := 0
		if err := store.Read(counter, &old); err != nil {
			return 0, err
		}
		if err := prepare(store, counter, old+delta); err != nil {
			return 0, err
		}
		if err := store.CAS(counter, old, old+delta); !errors.Is(err, ErrPreconditionFailed) {
			return old + delta, err
		}
	}
}

func addToCRDT(cx *Context, counter string, delta int) (int, error) {
	mutex.Lock()
	countsOf(counter)[cx.Me] += delta
	mutex.Unlock()
	total := sum(counter)
	return total, prepare(cx.KV("lin-kv"), counter, total)
}

// prepare prints an invoice before its number is saved. That cannot be undone.
func prepare(store Store, counter string, number int) error {
	if counter != "invoices" {
		return nil
	}
	return store.Write("printer", number)
}

// An Event has the fields of all events that the node handles.
type Event struct {
	Type    string
	Counter string
	Delta   int
	Counts  map[string]int
}

var (
	mutex sync.Mutex                    // Guards the variables below.
	crdts = map[string]map[string]int{} // The counts of each counter that is a CRDT.
)

func main() {
	Run(handle)
}

func handle(cx *Context, event Event) error {
	counter, approach := event.Counter, approaches[event.Counter]
	if counter == "" {
		// The requests of the test runs name no counter. They test the lock.
		counter, approach = "sum", "lock"
	}
	switch event.Type {
	case "start":
		cx.After(200*time.Millisecond, "tell")
	case "timer":
		tell(cx)
		cx.After(200*time.Millisecond, "tell")
	case "merge":
		merge(counter, event.Counts)
	case "add":
		total, err := ways[approach](cx, counter, event.Delta)
		if err != nil {
			return err
		}
		reply := Body{"type": "add_ok"}
		if event.Counter != "" {
			reply["value"] = total
		}
		cx.Reply(reply)
	case "read":
		total := 0
		if approach == "crdt" {
			total = sum(counter)
		} else if err := cx.KV("lin-kv").Read(counter, &total); err != nil {
			return err
		}
		cx.Reply(Body{"type": "read_ok", "value": total})
	}
	return nil
}

func tell(cx *Context) {
	mutex.Lock()
	defer mutex.Unlock()
	for counter, counts := range crdts {
		for _, peer := range cx.Peers {
			cx.Send(peer, Body{"type": "merge", "counter": counter, "counts": counts})
		}
	}
}

func merge(counter string, theirs map[string]int) {
	mutex.Lock()
	defer mutex.Unlock()
	mine := countsOf(counter)
	for node, count := range theirs {
		mine[node] = max(mine[node], count)
	}
}

func sum(counter string) int {
	mutex.Lock()
	defer mutex.Unlock()
	total := 0
	for _, count := range crdts[counter] {
		total += count
	}
	return total
}

// countsOf returns the counts of a CRDT, and creates them if necessary. The caller holds the mutex.
func countsOf(counter string) map[string]int {
	if crdts[counter] == nil {
		crdts[counter] = map[string]int{}
	}
	return crdts[counter]
}
