// A lock-step host (docs/internals/lock-step.md) for dynamically linked Linux programs, loaded through LD_PRELOAD.
//
// The shim defines functions of the C library, so the program calls them instead of the originals. Threads are real, but
// only the one that has the *turn* runs, so the shim's own state needs no locks. A thread passes the turn on whenever it
// would block. When no thread can run, the last one answers `wait` and reads the next command.
//
// The shim sees neither raw system calls nor the calls that the C library makes to itself.
#pragma once
#define _GNU_SOURCE

#include <dlfcn.h>
#include <errno.h>
#include <limits.h>
#include <poll.h>
#include <pthread.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

// The C library's own version of a function that the shim replaces.
#define REAL(name)                                          \
    ({                                                      \
        static void *original;                              \
        if (!original) original = dlsym(RTLD_NEXT, #name);  \
        (__typeof__(&name))original;                        \
    })

// Nanoseconds since the start of the run, or a duration.
typedef uint64_t Time;

#define MICROSECOND ((Time)1000)
#define MILLISECOND (1000 * MICROSECOND)
#define SECOND (1000 * MILLISECOND)
#define NEVER UINT64_MAX

typedef struct Thread {
    struct Thread *next;
    pthread_t id;
    unsigned number;
    // A futex, which is 1 when the thread may take the turn.
    uint32_t turn;
    // The address of the lock, futex or other event that the thread waits for. NULL if it can run.
    const void *awaited;
    Time deadline;
    // The descriptors that the thread waits for, if any.
    struct pollfd *descriptors;
    nfds_t descriptor_count;
    // The cost of its calls since it last blocked. See `spend`.
    unsigned spent;
    // The number of its unmatched calls of `flockfile`.
    unsigned locked_streams;
    unsigned destructor_rounds;
    void *(*function)(void *);
    void *argument;
} Thread;

// The costs of calls that a busy loop may repeat. A thread sleeps for a millisecond when it has spent the budget.
enum { LOCK_COST = 1, CLOCK_COST = 10, POLL_COST = 100, BUDGET = 2000 };

// The names below are not visible to the program.
#pragma GCC visibility push(hidden)

// start.c

// Initializes the shim at the first call.
void start_once(void);

// link.c

// The program's time. Readings of the clock can move it ahead of the simulator's time.
extern Time now;
// Takes over the standard streams and reads `start`. Returns the seed.
uint64_t open_link(void);
// Answers `wait`, and blocks until the next step. The step may come early and bring no input.
void await_step(Time deadline);
// Moves waiting input into the program's stdin, as far as it fits.
void feed_stdin(void);
// Passes on bytes of the program's stdout or stderr.
void send_output(int descriptor, const char *bytes, size_t count);
// Passes on an unfinished line of stderr, because the program ends.
void finish_log(void);
// Ends a program that cannot be simulated. The cause is a clause such as "it opened a socket".
_Noreturn void escape(const char *cause);

// scheduler.c

// The calling thread.
Thread *current(void);
// Adds a thread that can run, but does not have the turn.
Thread *add_thread(void);
void remove_thread(Thread *thread);
// Returns NULL if the thread has ended.
Thread *find_thread(pthread_t id);
// Makes the calling thread the given one, and waits for its turn.
void enter(Thread *thread);
// Removes the calling thread, and passes the turn on.
void leave(void);
// Lets other threads run until `wake(event)` or the deadline. Returns false at the deadline.
bool block(const void *event, Time deadline);
// The same, until one of the descriptors is ready.
bool block_on_descriptors(struct pollfd *descriptors, nfds_t count, Time deadline);
void sleep_until(Time deadline);
// Makes at most `limit` threads that wait for the event runnable. Returns their number.
int wake(const void *event, int limit);
// Makes the threads runnable whose descriptors are ready. Returns true if there are any.
bool wake_for_descriptors(void);
// Lets the seed choose among all threads that can run, including the caller.
void offer_turn(void);
// The same at one call in four. More switches would find few more races.
void sometimes_offer_turn(void);
// Counts a call that did not block. Without this, a busy loop would stop the virtual clock.
void spend(unsigned cost);

// threads.c

void adopt_main_thread(void);

// clock.c

// Converts timeouts to deadlines. NULL and negative milliseconds mean NEVER.
Time deadline_after(const struct timespec *duration);
Time deadline_after_milliseconds(int milliseconds);
Time deadline_at(const struct timespec *time);

// random.c

// The amount by which this node's wall clock is ahead.
extern Time clock_offset;
void seed_generators(uint64_t seed);
// Draws a number below the bound for the scheduler.
uint64_t draw_below(uint64_t bound);
// Draws bytes for the program.
void fill_randomly(void *bytes, size_t count);
bool is_random_device(int descriptor);

// streams.c

void replace_standard_streams(void);

#pragma GCC visibility pop

// Converts an error number to the result of a function that reports through `errno`.
static inline int with_errno(int error) {
    if (error == 0) return 0;
    errno = error;
    return -1;
}
