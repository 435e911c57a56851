// Clocks and sleeps. All clocks show the wall clock, except those of CPU time, which start at zero.
#include "shim.h"

#include <signal.h>
#include <sys/time.h>

#define EPOCH (1700000000 * SECOND)

// Longer times, from about 270 years on, count as NEVER. Sums of shorter ones do not overflow.
#define SECONDS_MAX ((time_t)1 << 33)

Time deadline_after(const struct timespec *duration) {
    if (!duration || duration->tv_sec > SECONDS_MAX) return NEVER;
    return duration->tv_sec < 0 ? now : now + duration->tv_sec * SECOND + duration->tv_nsec;
}

Time deadline_after_milliseconds(int milliseconds) {
    return milliseconds < 0 ? NEVER : now + milliseconds * MILLISECOND;
}

Time deadline_at(const struct timespec *time) {
    if (!time || time->tv_sec > SECONDS_MAX) return NEVER;
    Time wall = time->tv_sec < 0 ? 0 : time->tv_sec * SECOND + time->tv_nsec;
    return wall > EPOCH + clock_offset ? wall - EPOCH - clock_offset : 0;
}

// Each reading takes a microsecond, so that no two are equal.
static Time read_clock(clockid_t clock) {
    spend(CLOCK_COST);
    now += MICROSECOND;
    bool is_cpu_time = clock == CLOCK_PROCESS_CPUTIME_ID || clock == CLOCK_THREAD_CPUTIME_ID;
    return is_cpu_time ? now : EPOCH + clock_offset + now;
}

int clock_gettime(clockid_t clock, struct timespec *result) {
    Time time = read_clock(clock);
    *result = (struct timespec){.tv_sec = time / SECOND, .tv_nsec = time % SECOND};
    return 0;
}

int timespec_get(struct timespec *result, int base) {
    clock_gettime(CLOCK_REALTIME, result);
    return base;
}

int gettimeofday(struct timeval *result, void *zone) {
    Time time = read_clock(CLOCK_REALTIME);
    *result = (struct timeval){.tv_sec = time / SECOND, .tv_usec = time % SECOND / MICROSECOND};
    if (zone) *(struct timezone *)zone = (struct timezone){0};
    return 0;
}

time_t time(time_t *result) {
    time_t seconds = read_clock(CLOCK_REALTIME) / SECOND;
    if (result) *result = seconds;
    return seconds;
}

clock_t clock(void) {
    return read_clock(CLOCK_PROCESS_CPUTIME_ID) / (SECOND / CLOCKS_PER_SEC);
}

int clock_nanosleep(clockid_t clock, int flags, const struct timespec *time, struct timespec *remaining) {
    if (time->tv_sec < 0 || time->tv_nsec < 0 || time->tv_nsec >= (long)SECOND) return EINVAL;
    // Linux's default timer slack. Without it, a loop with a tiny sleep would wake up a million times per second.
    const Time shortest = 50 * MICROSECOND;
    Time deadline = flags & TIMER_ABSTIME ? deadline_at(time) : deadline_after(time);
    sleep_until(deadline > now && deadline < now + shortest ? now + shortest : deadline);
    return 0;
}

int nanosleep(const struct timespec *duration, struct timespec *remaining) {
    return with_errno(clock_nanosleep(CLOCK_MONOTONIC, 0, duration, remaining));
}

int usleep(useconds_t microseconds) {
    Time duration = microseconds * MICROSECOND;
    return nanosleep(&(struct timespec){.tv_sec = duration / SECOND, .tv_nsec = duration % SECOND}, NULL);
}

unsigned sleep(unsigned seconds) {
    return nanosleep(&(struct timespec){.tv_sec = seconds}, NULL);
}

// No signal ever arrives from outside.

int pause(void) {
    for (;;) sleep_until(NEVER);
}

int sigsuspend(const sigset_t *mask) {
    return pause();
}

int sigwait(const sigset_t *signals, int *received) {
    return pause();
}
