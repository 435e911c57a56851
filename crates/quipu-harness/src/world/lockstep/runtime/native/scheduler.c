// Runs one thread at a time. The seed chooses the next one among those that can run.
#include "shim.h"

#include <linux/futex.h>

// The threads that have not ended, oldest first.
static Thread *threads;
static __thread Thread *self __attribute__((tls_model("initial-exec")));
// The kernel's id of a thread that has passed the turn on for the last time, or 0.
static long leaving;
// Events without an address of their own.
static const char nothing, descriptor_is_ready;

Thread *current(void) {
    start_once();
    if (!self) escape("it ran a thread that pthread_create did not start");
    return self;
}

Thread *add_thread(void) {
    static unsigned count;
    Thread *thread = calloc(1, sizeof *thread);
    if (!thread) escape("it ran out of memory");
    thread->number = count++;
    Thread **link = &threads;
    while (*link) link = &(*link)->next;
    *link = thread;
    return thread;
}

void remove_thread(Thread *thread) {
    Thread **link = &threads;
    while (*link != thread) link = &(*link)->next;
    *link = thread->next;
    free(thread);
}

Thread *find_thread(pthread_t id) {
    Thread *thread = threads;
    while (thread && !pthread_equal(thread->id, id)) thread = thread->next;
    return thread;
}

// Returns a thread that can run. If there is none, ends the step and continues with the next.
static Thread *choose(void) {
    for (;;) {
        Thread *chosen = NULL;
        uint64_t runnable = 0;
        Time earliest = NEVER;
        for (Thread *thread = threads; thread; thread = thread->next) {
            if (!thread->awaited || thread->deadline <= now) {
                if (draw_below(++runnable) == 0) chosen = thread;
            } else if (thread->deadline < earliest) {
                earliest = thread->deadline;
            }
        }
        if (chosen) return chosen;
        if (wake_for_descriptors()) continue;
        await_step(earliest);
        wake_for_descriptors();
    }
}

static void give_turn(Thread *thread) {
    __atomic_store_n(&thread->turn, 1, __ATOMIC_RELEASE);
    REAL(syscall)(SYS_futex, &thread->turn, FUTEX_WAKE_PRIVATE, 1);
}

static void take_turn(void) {
    while (!__atomic_exchange_n(&self->turn, 0, __ATOMIC_ACQUIRE)) {
        REAL(syscall)(SYS_futex, &self->turn, FUTEX_WAIT_PRIVATE, 0, NULL);
    }
    // A thread frees its stack and its heap after `leave`. Later addresses would depend on a race with it.
    while (leaving && REAL(syscall)(SYS_tgkill, REAL(getpid)(), leaving, 0) == 0) {
        REAL(nanosleep)(&(struct timespec){.tv_nsec = 10 * MICROSECOND}, NULL);
    }
    leaving = 0;
}

void enter(Thread *thread) {
    self = thread;
    take_turn();
}

void leave(void) {
    // The last thread runs the program's exit handlers.
    if (threads == self && !self->next) return;
    // The kernel keeps the id of the main thread until the process ends.
    if (self->number > 0) leaving = REAL(syscall)(SYS_gettid);
    wake(self, INT_MAX);
    remove_thread(self);
    self = NULL;
    give_turn(choose());
}

static void switch_threads(void) {
    int saved_errno = errno;
    Thread *next = choose();
    if (next != self) {
        give_turn(next);
        take_turn();
    }
    errno = saved_errno;
}

bool block(const void *event, Time deadline) {
    Thread *thread = current();
    if (deadline <= now) {
        spend(POLL_COST);
        offer_turn();
        return false;
    }
    thread->awaited = event;
    thread->deadline = deadline;
    thread->spent = 0;
    switch_threads();
    bool was_woken = !thread->awaited;
    thread->awaited = NULL;
    return was_woken;
}

bool block_on_descriptors(struct pollfd *descriptors, nfds_t count, Time deadline) {
    current()->descriptors = descriptors;
    current()->descriptor_count = count;
    return block(&descriptor_is_ready, deadline);
}

void sleep_until(Time deadline) {
    block(&nothing, deadline);
}

int wake(const void *event, int limit) {
    int woken = 0;
    for (Thread *thread = threads; thread && woken < limit; thread = thread->next) {
        if (thread->awaited == event) {
            thread->awaited = NULL;
            woken++;
        }
    }
    return woken;
}

bool wake_for_descriptors(void) {
    feed_stdin();
    bool has_woken = false;
    for (Thread *thread = threads; thread; thread = thread->next) {
        if (thread->awaited == &descriptor_is_ready && REAL(poll)(thread->descriptors, thread->descriptor_count, 0) > 0) {
            thread->awaited = NULL;
            has_woken = true;
        }
    }
    return has_woken;
}

void offer_turn(void) {
    if (current()->locked_streams == 0) switch_threads();
}

void sometimes_offer_turn(void) {
    if (draw_below(4) == 0) offer_turn();
}

void spend(unsigned cost) {
    Thread *thread = current();
    thread->spent += cost;
    if (thread->spent >= BUDGET) sleep_until(now + MILLISECOND);
}
