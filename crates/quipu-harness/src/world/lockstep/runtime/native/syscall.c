// The function `syscall`. The locks and channels of Rust, and the futures and atomic waits of C++, use futexes through it.
#include "shim.h"

#include <linux/futex.h>
#include <stdarg.h>
#include <sys/random.h>

static long futex(uint32_t *word, int operation, uint32_t value, const struct timespec *time) {
    start_once();
    int command = operation & FUTEX_CMD_MASK;
    if (command == FUTEX_WAKE || command == FUTEX_WAKE_BITSET) {
        int woken = wake(word, value > INT_MAX ? INT_MAX : (int)value);
        if (woken) sometimes_offer_turn();
        return woken;
    }
    if (command != FUTEX_WAIT && command != FUTEX_WAIT_BITSET) escape("it used a futex operation other than wait and wake");
    if (*word != value) return with_errno(EAGAIN);
    bool was_woken = block(word, command == FUTEX_WAIT ? deadline_after(time) : deadline_at(time));
    return with_errno(was_woken ? 0 : ETIMEDOUT);
}

long syscall(long number, ...) {
    // Like the original, this takes six arguments, however many the caller has passed.
    long arguments[6];
    va_list list;
    va_start(list, number);
    for (int index = 0; index < 6; index++) arguments[index] = va_arg(list, long);
    va_end(list);
    void *first = (void *)arguments[0], *second = (void *)arguments[1];

    switch (number) {
        case SYS_futex: return futex(first, arguments[1], arguments[2], (void *)arguments[3]);
        case SYS_getrandom: return getrandom(first, arguments[1], arguments[2]);
        case SYS_read: return read(arguments[0], second, arguments[2]);
        case SYS_write: return write(arguments[0], second, arguments[2]);
        case SYS_clock_gettime: return clock_gettime(arguments[0], second);
        case SYS_nanosleep: return nanosleep(first, second);
        case SYS_sched_yield: return sched_yield();
        case SYS_getpid: return getpid();
        case SYS_gettid: return gettid();
        case SYS_socket: escape("it opened a socket (syscall)");
        case SYS_io_uring_setup: escape("it used io_uring");
        case SYS_clone:
        case SYS_clone3: escape("it started a child process (clone)");
        default: return REAL(syscall)(number, first, second, arguments[2], arguments[3], arguments[4], arguments[5]);
    }
}
