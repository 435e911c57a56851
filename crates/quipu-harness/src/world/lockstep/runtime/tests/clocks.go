// Uses the clock, files, signals and each source of randomness once. An argument names a way to escape
// instead. `xtask/src/ci/runtimes.rs` has the expected log.
package main

import (
	"bufio"
	"fmt"
	"math/rand"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"time"
)

func escape(how string) {
	switch how {
	case "socket":
		net.Listen("tcp", "127.0.0.1:0")
	case "process":
		exec.Command("true").Run()
	case "clock":
		for time.Now().Year() > 0 {
		}
	case "memory":
		for blocks := [][]byte{}; ; {
			blocks = append(blocks, make([]byte, 32<<20))
		}
	}
}

func main() {
	if len(os.Args) > 1 {
		escape(os.Args[1])
	}
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	started := time.Now()
	fmt.Fprintln(os.Stderr, started.UTC().Format(time.DateTime))

	letters, order := make(chan rune), ""
	for _, letter := range "abcdefghijklmnop" {
		go func(letter rune) { letters <- letter }(letter)
	}
	for len(order) < 16 {
		order += string(<-letters)
	}
	for _, value := range []any{order, rand.Int(), os.Getpid(), started.UnixNano()} {
		fmt.Fprintln(os.Stderr, "random", value)
	}

	stdin := bufio.NewReader(os.Stdin)
	line, _ := stdin.ReadString('\n')
	// This read must not block the other goroutines.
	go stdin.ReadString('\n')
	os.WriteFile("/tmp/new", []byte(line), 0o644)
	os.MkdirAll("data/node", 0o755)
	os.Rename("/tmp/new", "data/node/state")
	entries, _ := os.ReadDir("data/node")
	stored, _ := os.ReadFile("data/node/" + entries[0].Name())
	fmt.Fprint(os.Stderr, "got ", string(stored))

	<-time.After(5 * time.Second)
	fmt.Fprintln(os.Stderr, time.Since(started).Round(time.Second))
	os.Exit(3)
}
