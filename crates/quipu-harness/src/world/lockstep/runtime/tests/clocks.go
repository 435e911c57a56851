// Uses the clock, files, signals and each source of randomness once. An argument names a way to escape
// instead. `xtask/src/ci/runtimes.rs` has the expected log.
package main

import (
	"bufio"
	"bytes"
	secure "crypto/rand"
	"fmt"
	"math/rand"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"os/user"
	"runtime"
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
			blocks = append(blocks, bytes.Repeat([]byte{1}, 32<<20))
		}
	}
}

// orderOfMap also causes garbage collections, which read the clock.
func orderOfMap() (keys []int) {
	blocks := map[int][]byte{}
	for key := 0; key < 5000; key++ {
		blocks[key%30] = make([]byte, 10_000)
	}
	for key := range blocks {
		keys = append(keys, key)
	}
	return keys
}

func main() {
	if len(os.Args) > 1 {
		escape(os.Args[1])
	}
	signal.Notify(make(chan os.Signal, 1), os.Interrupt)
	started := time.Now()
	fmt.Fprintln(os.Stderr, "built for", runtime.GOOS)
	fmt.Fprintln(os.Stderr, started.UTC().Format(time.DateTime))

	letters, order := make(chan rune), ""
	for _, letter := range "abcdefghijklmnop" {
		go func(letter rune) { letters <- letter }(letter)
	}
	for len(order) < 16 {
		order += string(<-letters)
	}
	secret := make([]byte, 8)
	secure.Read(secret)
	for _, value := range []any{order, orderOfMap(), secret, rand.Int(), os.Getpid(), time.Now().UnixNano()} {
		fmt.Fprintln(os.Stderr, "random", value)
	}

	stdin := bufio.NewReader(os.Stdin)
	line, _ := stdin.ReadString('\n')
	// This read must not block the other goroutines.
	go stdin.ReadString('\n')
	temporary := "new"
	if runtime.GOOS == "wasip1" {
		// Only there does each node have its own /tmp.
		account, err := user.Current()
		if err != nil {
			panic(err)
		}
		temporary = account.HomeDir + "tmp/new"
	}
	os.WriteFile(temporary, []byte(line), 0o644)
	os.MkdirAll("data/node", 0o755)
	os.Rename(temporary, "data/node/state")
	entries, _ := os.ReadDir("data/node")
	stored, _ := os.ReadFile("data/node/" + entries[0].Name())
	fmt.Fprint(os.Stderr, "got ", string(stored))

	<-time.After(5 * time.Second)
	fmt.Fprintln(os.Stderr, time.Since(started).Round(time.Second))
	os.Exit(3)
}
