// The host of a native Go program: the lock-step protocol (docs/internals/lock-step.md) inside Go's runtime.
//
// This file replaces runtime/time_fake.go, the clock of the Go playground. The patches in go_overlay.rs leave the
// process with one thread, and call hostIdle when no goroutine can run. The code runs before the heap exists and
// inside the scheduler, so it never allocates.

package runtime

import "unsafe"

const (
	hostEpoch           = 1_700_000_000e9 // The wall clock at time zero, in nanoseconds since 1970.
	hostUptime          = 1e9             // The monotonic clock at time zero. Go treats zero as an error.
	hostReading         = 1000            // The cost of reading the clock, in nanoseconds.
	hostReadingsMax     = 5_000_000       // The most readings in one step.
	hostChunkBytes      = 1 << 16
	hostLineBytesMax    = 16 << 20
	hostPartialBytesMax = 1024
)

// Zero disables the playground's own way to advance the clock.
var faketime int64

var host struct {
	now      int64 // The program's time in nanoseconds. Clock readings can move it ahead of the simulator's time.
	epoch    int64
	readings int
	pid      int
	seed     [4]uint64
	readers  gList // The goroutines that wait for stdin.

	lineHasGrown bool
	command      hostBuffer // The last command.
	input        hostBuffer // The unread bytes of the program's stdin.
	line         hostBuffer // The incomplete last line of the program's stdout.
	answer       hostBuffer // The part of the answer that is not sent yet.
}

func init() {
	// Endless recursion must overflow the stack before it reaches the simulator's memory limit.
	maxstacksize = 64 << 20
}

// hostStart waits for the command `start`, and seeds all random numbers. It leaves the directory in host.command.
func hostStart() {
	hostReceive()
	host.command.skip(len("start "))
	state := host.command.takeNumber()
	host.now = int64(host.command.takeNumber())

	host.epoch = hostEpoch + int64(hostSplitMix(&state)%1e6)
	// The id is above the range of every kernel, so that a signal to it reaches no other process.
	host.pid = 5_000_000 + int(hostSplitMix(&state)%5_000_000)
	for i := range host.seed {
		host.seed[i] = hostSplitMix(&state)
	}
	startupRand = (*[32]byte)(unsafe.Pointer(&host.seed))[:]
}

// hostSplitMix returns the next number of the generator SplitMix64.
func hostSplitMix(state *uint64) uint64 {
	*state += 0x9e3779b97f4a7c15
	mixed := (*state ^ *state>>30) * 0xbf58476d1ce4e5b9
	mixed = (mixed ^ mixed>>27) * 0x94d049bb133111eb
	return mixed ^ mixed>>31
}

// hostIdle ends steps until a goroutine can read stdin, and returns it. It returns nil when the next timer is due
// first. A timer of zero means that there is none.
func hostIdle(timer int64) *g {
	for host.input.isEmpty() || host.readers.empty() {
		if timer != 0 && timer <= hostUptime+host.now {
			return nil
		}
		hostEndStep(timer)
		hostBeginStep()
	}
	return host.readers.pop()
}

func hostEndStep(timer int64) {
	if host.lineHasGrown {
		line := host.line.text()
		hostSend("partial ", line[:min(len(line), hostPartialBytesMax)])
		host.lineHasGrown = false
	}

	if timer == 0 || timer == maxWhen {
		hostSend("wait", "")
	} else {
		var buffer [20]byte
		hostSend("wait ", hostText(itoa(buffer[:], uint64(timer-hostUptime))))
	}
	hostFlush()
}

func hostBeginStep() {
	hostReceive()
	host.command.skip(len("step "))
	host.now = max(host.now, int64(host.command.takeNumber()))
	host.readings = 0
	host.input.append(host.command.text())
}

// hostReceive reads the next command, with its line feed. It exits if the simulator has closed the pipe.
func hostReceive() {
	command := &host.command
	command.clear()
	for command.isEmpty() || command.bytes[command.end-1] != '\n' {
		command.reserve(hostChunkBytes)
		count := read(0, unsafe.Pointer(&command.bytes[command.end]), hostChunkBytes)
		if count > 0 {
			command.end += int(count)
		} else if count != -_EINTR {
			exit(0)
		}
	}
}

// hostSend adds a line to the answer.
func hostSend(prefix, text string) {
	host.answer.append(prefix)
	host.answer.append(text)
	host.answer.append("\n")
	if len(host.answer.text()) >= hostChunkBytes {
		hostFlush()
	}
}

func hostFlush() {
	for !host.answer.isEmpty() {
		unsent := host.answer.text()
		count := write1(1, unsafe.Pointer(unsafe.StringData(unsent)), int32(len(unsent)))
		if count > 0 {
			host.answer.skip(int(count))
		} else if count != -_EINTR {
			exit(0)
		}
	}
}

// hostEscape ends a program that cannot be simulated.
//
//go:linkname hostEscape syscall.HostEscape
func hostEscape(cause string) {
	hostSend("escape ", cause)
	hostFlush()
	exit(1)
}

//go:linkname nanotime
//go:nosplit
func nanotime() int64 {
	host.readings++
	if host.readings == hostReadingsMax {
		systemstack(func() { hostEscape("it reads the clock in an endless loop, and never sleeps or waits for input") })
	}
	host.now += hostReading
	return hostUptime + host.now
}

//go:linkname time_now time.now
func time_now() (sec int64, nsec int32, mono int64) {
	mono = nanotime()
	wall := host.epoch + host.now
	return wall / 1e9, int32(wall % 1e9), mono
}

// write serves the runtime's own output, such as a panic. The real stderr is part of the node's log.
//
//go:nosplit
func write(fd uintptr, p unsafe.Pointer, n int32) int32 {
	return write1(fd, p, n)
}

//go:linkname hostWriteStdout syscall.hostWriteStdout
func hostWriteStdout(bytes []byte) {
	if len(host.line.text())+len(bytes) > hostLineBytesMax {
		hostEscape("it wrote more than 16 MiB in one line or one call")
	}

	text := hostText(bytes)
	start := 0
	for end, character := range bytes {
		if character == '\n' {
			host.line.append(text[start:end])
			hostSend("out ", host.line.text())
			host.line.clear()
			start = end + 1
		}
	}
	host.line.append(text[start:])
	host.lineHasGrown = !host.line.isEmpty()
}

//go:linkname hostReadStdin syscall.hostReadStdin
func hostReadStdin(target []byte) int {
	for host.input.isEmpty() {
		host.readers.push(getg())
		gopark(nil, nil, waitReasonIOWait, traceBlockNet, 1)
	}
	count := copy(target, host.input.text())
	host.input.skip(count)
	return count
}

// hostDirectory returns the directory of `start` as a C string.
//
//go:linkname hostDirectory syscall.hostDirectory
func hostDirectory() *byte {
	host.command.bytes[host.command.end-1] = 0
	return &host.command.bytes[host.command.start]
}

//go:linkname hostPid syscall.HostPid
func hostPid() int {
	return host.pid
}

//go:linkname hostFillRandom syscall.HostFillRandom
func hostFillRandom(target []byte) int {
	for i := range target {
		target[i] = byte(rand())
	}
	return len(target)
}

// A hostBuffer is a queue of bytes. Only the pages that it has used take memory.
type hostBuffer struct {
	start, end int
	bytes      [2 * hostLineBytesMax]byte
}

func (buffer *hostBuffer) append(text string) {
	buffer.reserve(len(text))
	buffer.end += copy(buffer.bytes[buffer.end:], text)
}

// reserve ends the program unless count more bytes fit. Output always fits, because its lines are limited.
func (buffer *hostBuffer) reserve(count int) {
	if buffer.end+count >= len(buffer.bytes) {
		hostEscape("it left more than 32 MiB of stdin unread")
	}
}

func (buffer *hostBuffer) skip(count int) {
	buffer.start += count
	if buffer.isEmpty() {
		buffer.clear()
	}
}

func (buffer *hostBuffer) clear() {
	buffer.start, buffer.end = 0, 0
}

// takeNumber removes a decimal number, and the space or line feed after it.
func (buffer *hostBuffer) takeNumber() (number uint64) {
	for {
		digit := buffer.bytes[buffer.start] - '0'
		buffer.skip(1)
		if digit > 9 {
			return number
		}
		number = 10*number + uint64(digit)
	}
}

func (buffer *hostBuffer) isEmpty() bool {
	return buffer.start == buffer.end
}

// text returns the content without a copy. It is valid until the next change.
func (buffer *hostBuffer) text() string {
	return hostText(buffer.bytes[buffer.start:buffer.end])
}

// hostText converts bytes without a copy. The scheduler must not call unsafe.String, whose panic has write barriers.
func hostText(bytes []byte) string {
	return *(*string)(unsafe.Pointer(&bytes))
}
