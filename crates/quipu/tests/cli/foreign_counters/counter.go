// A counter on one key, with a goroutine per request. It polls the store, and gossips the largest sum that it has seen.
package main

import (
	"bufio"
	"encoding/json"
	"log"
	"os"
	"sync"
	"time"
)

// With "overwrites", an add writes the new sum instead of swapping it in.
const mistake = "no mistake"

type body map[string]any

type message struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body body   `json:"body"`
}

var (
	mutex   sync.Mutex
	me      string
	lastID  float64
	largest float64
	waiting = map[float64]chan body{}
)

func send(dest string, content body) {
	mutex.Lock()
	defer mutex.Unlock()
	json.NewEncoder(os.Stdout).Encode(message{me, dest, content})
}

func askStore(request body) body {
	answer := make(chan body, 1)
	mutex.Lock()
	lastID++
	request["msg_id"] = lastID
	waiting[lastID] = answer
	mutex.Unlock()

	send("seq-kv", request)
	return <-answer
}

func storedSum() float64 {
	sum, _ := askStore(body{"type": "read", "key": "sum"})["value"].(float64)
	return sum
}

func observe(sum float64) float64 {
	mutex.Lock()
	defer mutex.Unlock()
	largest = max(largest, sum)
	return largest
}

func add(delta float64) {
	for {
		old := storedSum()
		request := body{"type": "cas", "key": "sum", "from": old, "to": old + delta, "create_if_not_exists": true}
		if mistake == "overwrites" {
			request = body{"type": "write", "key": "sum", "value": old + delta}
		}
		if askStore(request)["type"] != "error" {
			observe(old + delta)
			return
		}
	}
}

func tick(nodes []any) {
	for now := range time.Tick(250 * time.Millisecond) {
		askStore(body{"type": "write", "key": "fence-" + me, "value": now.UnixMilli()})
		sum := observe(storedSum())
		for _, node := range nodes {
			if node != me {
				send(node.(string), body{"type": "gossip", "sum": sum})
			}
		}
	}
}

func handle(received message) {
	request := received.Body
	reply := body{"type": request["type"].(string) + "_ok", "in_reply_to": request["msg_id"]}

	switch request["type"] {
	case "init":
		me = received.Dest
		go tick(request["node_ids"].([]any))
	case "add":
		add(request["delta"].(float64))
	case "read":
		reply["value"] = observe(0)
	case "gossip":
		observe(request["sum"].(float64))
		return
	}
	send(received.Src, reply)
}

func main() {
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		log.Println("received", lines.Text())
		var received message
		if err := json.Unmarshal(lines.Bytes(), &received); err != nil {
			log.Fatal(err)
		}

		id, isAnswer := received.Body["in_reply_to"].(float64)
		if !isAnswer {
			go handle(received)
			continue
		}

		mutex.Lock()
		if answer, found := waiting[id]; found {
			answer <- received.Body
			delete(waiting, id)
		}
		mutex.Unlock()
	}
}
