// The functions that cannot be simulated. Each ends the run with its cause.
#include "shim.h"

#include <signal.h>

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
REFUSE(timerfd_create, "it set a timer of the kernel")

// Ruby creates a timer at its start, and arms it only to repeat a signal that a thread has missed. No signal is missed
// here, so that timer never has to fire.
static bool is_ruby(void) {
    return dlsym(RTLD_DEFAULT, "ruby_init") != NULL;
}

int timer_create(clockid_t clock, struct sigevent *event, timer_t *timer) {
    if (!is_ruby()) escape("it set a timer of the kernel (timer_create)");
    return REAL(timer_create)(clock, &(struct sigevent){.sigev_notify = SIGEV_NONE}, timer);
}

REFUSE(pthread_cancel, "it cancelled a thread")
