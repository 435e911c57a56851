// The functions that cannot be simulated. Each ends the run with its cause.
#include "shim.h"

// Defines a function under the library's name. It never returns, so its parameters do not matter.
#define REFUSE(name, cause)                     \
    void refuse_##name(void) __asm__(#name);    \
    void refuse_##name(void) {                  \
        escape(cause " (" #name ")");           \
    }

REFUSE(socket, "it opened a socket")

REFUSE(fork, "it started a child process")
REFUSE(vfork, "it started a child process")
REFUSE(posix_spawn, "it started a child process")
REFUSE(posix_spawnp, "it started a child process")
REFUSE(system, "it started a child process")
REFUSE(popen, "it started a child process")
REFUSE(daemon, "it started a child process")

REFUSE(execl, "it executed another program")
REFUSE(execle, "it executed another program")
REFUSE(execlp, "it executed another program")
REFUSE(execv, "it executed another program")
REFUSE(execve, "it executed another program")
REFUSE(execvp, "it executed another program")
REFUSE(execvpe, "it executed another program")

REFUSE(alarm, "it set a timer of the kernel")
REFUSE(ualarm, "it set a timer of the kernel")
REFUSE(setitimer, "it set a timer of the kernel")
REFUSE(timer_create, "it set a timer of the kernel")
REFUSE(timerfd_create, "it set a timer of the kernel")

REFUSE(pthread_cancel, "it cancelled a thread")
