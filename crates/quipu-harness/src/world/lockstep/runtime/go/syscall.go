// Connects the standard library to the host in runtime.go. This file replaces syscall/time_fake.go.

package syscall

import "unsafe"

// With this constant, Write passes stdout and stderr to faketimeWrite.
const faketime = true

func init() {
	// Chdir would copy the name to the heap. Its length would then shift the garbage collections, and change the run.
	if _, _, err := RawSyscall(SYS_CHDIR, uintptr(unsafe.Pointer(hostDirectory())), 0, 0); err != 0 {
		panic(err)
	}
}

// faketimeWrite returns the number of bytes written, or a negated error number.
func faketimeWrite(fd int, bytes []byte) int {
	if fd == 1 {
		hostWriteStdout(bytes)
		return len(bytes)
	}

	count, err := write(fd, bytes)
	if err != nil {
		return -int(err.(Errno))
	}
	return count
}

// The runtime implements these functions.

func hostDirectory() *byte
func hostReadStdin(target []byte) int
func hostWriteStdout(bytes []byte)
func HostEscape(cause string)
func HostFillRandom(target []byte) int
func HostPid() int
