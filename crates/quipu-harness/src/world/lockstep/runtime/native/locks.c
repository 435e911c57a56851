// Mutexes, read-write locks, condition variables, semaphores, barriers and `pthread_once`.
//
// A lock keeps its real state, so attributes such as recursion work. The shim only tries to take it, and blocks on its
// address if that fails. All clocks show the same time, so the clock of a timeout does not matter.
#include "shim.h"

#include <semaphore.h>

// A timeout that turns a timed call into an attempt. Unlike `trylock`, such a call still reports EDEADLK.
static const struct timespec long_ago;

// Repeats an attempt that fails with ETIMEDOUT until it succeeds or the time has come.
static int acquire(void *lock, int (*attempt)(void *), const struct timespec *time) {
    spend(LOCK_COST);
    sometimes_offer_turn();
    int error;
    while ((error = attempt(lock)) == ETIMEDOUT && block(lock, deadline_at(time))) {}
    return error;
}

// Passes on the result of a `trylock`. A failure counts as a poll.
static int tried(int error) {
    if (error) sched_yield();
    return error;
}

// Passes on the result of an `unlock`, and lets the waiting threads try again.
static int released(const void *lock, int error) {
    wake(lock, INT_MAX);
    return error;
}

// Mutexes

static int attempt_mutex(void *mutex) {
    return REAL(pthread_mutex_timedlock)(mutex, &long_ago);
}

int pthread_mutex_lock(pthread_mutex_t *mutex) {
    return acquire(mutex, attempt_mutex, NULL);
}

int pthread_mutex_timedlock(pthread_mutex_t *mutex, const struct timespec *time) {
    return acquire(mutex, attempt_mutex, time);
}

int pthread_mutex_clocklock(pthread_mutex_t *mutex, clockid_t clock, const struct timespec *time) {
    return acquire(mutex, attempt_mutex, time);
}

int pthread_mutex_trylock(pthread_mutex_t *mutex) {
    return tried(REAL(pthread_mutex_trylock)(mutex));
}

int pthread_mutex_unlock(pthread_mutex_t *mutex) {
    return released(mutex, REAL(pthread_mutex_unlock)(mutex));
}

int pthread_spin_lock(pthread_spinlock_t *lock) {
    while (tried(pthread_spin_trylock(lock))) {}
    return 0;
}

// Read-write locks

static int attempt_reading(void *lock) {
    return REAL(pthread_rwlock_timedrdlock)(lock, &long_ago);
}

static int attempt_writing(void *lock) {
    return REAL(pthread_rwlock_timedwrlock)(lock, &long_ago);
}

int pthread_rwlock_rdlock(pthread_rwlock_t *lock) {
    return acquire(lock, attempt_reading, NULL);
}

int pthread_rwlock_timedrdlock(pthread_rwlock_t *lock, const struct timespec *time) {
    return acquire(lock, attempt_reading, time);
}

int pthread_rwlock_clockrdlock(pthread_rwlock_t *lock, clockid_t clock, const struct timespec *time) {
    return acquire(lock, attempt_reading, time);
}

int pthread_rwlock_tryrdlock(pthread_rwlock_t *lock) {
    return tried(REAL(pthread_rwlock_tryrdlock)(lock));
}

int pthread_rwlock_wrlock(pthread_rwlock_t *lock) {
    return acquire(lock, attempt_writing, NULL);
}

int pthread_rwlock_timedwrlock(pthread_rwlock_t *lock, const struct timespec *time) {
    return acquire(lock, attempt_writing, time);
}

int pthread_rwlock_clockwrlock(pthread_rwlock_t *lock, clockid_t clock, const struct timespec *time) {
    return acquire(lock, attempt_writing, time);
}

int pthread_rwlock_trywrlock(pthread_rwlock_t *lock) {
    return tried(REAL(pthread_rwlock_trywrlock)(lock));
}

int pthread_rwlock_unlock(pthread_rwlock_t *lock) {
    return released(lock, REAL(pthread_rwlock_unlock)(lock));
}

// Condition variables. No thread runs between the unlock and the wait, so no signal is lost.

static int await_signal(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *time) {
    int error = pthread_mutex_unlock(mutex);
    if (error) return error;
    bool was_signalled = block(condition, deadline_at(time));
    error = pthread_mutex_lock(mutex);
    return error || was_signalled ? error : ETIMEDOUT;
}

int pthread_cond_wait(pthread_cond_t *condition, pthread_mutex_t *mutex) {
    return await_signal(condition, mutex, NULL);
}

int pthread_cond_timedwait(pthread_cond_t *condition, pthread_mutex_t *mutex, const struct timespec *time) {
    return await_signal(condition, mutex, time);
}

int pthread_cond_clockwait(pthread_cond_t *condition, pthread_mutex_t *mutex, clockid_t clock, const struct timespec *time) {
    return await_signal(condition, mutex, time);
}

int pthread_cond_signal(pthread_cond_t *condition) {
    if (wake(condition, 1)) sometimes_offer_turn();
    return 0;
}

int pthread_cond_broadcast(pthread_cond_t *condition) {
    if (wake(condition, INT_MAX)) sometimes_offer_turn();
    return 0;
}

// Semaphores

static int attempt_semaphore(void *semaphore) {
    if (REAL(sem_trywait)(semaphore) == 0) return 0;
    return errno == EAGAIN ? ETIMEDOUT : errno;
}

int sem_wait(sem_t *semaphore) {
    return with_errno(acquire(semaphore, attempt_semaphore, NULL));
}

int sem_timedwait(sem_t *semaphore, const struct timespec *time) {
    return with_errno(acquire(semaphore, attempt_semaphore, time));
}

int sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *time) {
    return with_errno(acquire(semaphore, attempt_semaphore, time));
}

int sem_trywait(sem_t *semaphore) {
    return tried(REAL(sem_trywait)(semaphore));
}

int sem_post(sem_t *semaphore) {
    return released(semaphore, REAL(sem_post)(semaphore));
}

// Barriers have no call that only tries, so the shim keeps its own state in their memory.

typedef struct {
    unsigned needed, arrived;
} Barrier;

int pthread_barrier_init(pthread_barrier_t *memory, const pthread_barrierattr_t *attributes, unsigned count) {
    *(Barrier *)memory = (Barrier){.needed = count};
    return count == 0 ? EINVAL : 0;
}

int pthread_barrier_wait(pthread_barrier_t *memory) {
    Barrier *barrier = (Barrier *)memory;
    if (++barrier->arrived < barrier->needed) {
        block(barrier, NEVER);
        return 0;
    }
    barrier->arrived = 0;
    wake(barrier, INT_MAX);
    return PTHREAD_BARRIER_SERIAL_THREAD;
}

int pthread_barrier_destroy(pthread_barrier_t *memory) {
    return 0;
}

// One-time initialization

enum { NOT_RUN = PTHREAD_ONCE_INIT, RUNNING, DONE };

// Also runs if a C++ exception leaves the function. The next caller then tries again.
static void end_once(pthread_once_t **once) {
    if (**once == RUNNING) **once = NOT_RUN;
    wake(*once, INT_MAX);
}

int pthread_once(pthread_once_t *once, void (*function)(void)) {
    while (*once == RUNNING) block(once, NEVER);
    if (*once == DONE) return 0;
    __attribute__((cleanup(end_once))) pthread_once_t *running = once;
    *running = RUNNING;
    function();
    *running = DONE;
    return 0;
}
