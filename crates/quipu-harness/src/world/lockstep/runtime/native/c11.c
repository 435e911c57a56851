// C11's <threads.h>. Its types are those of pthreads, but glibc's own functions would bypass the shim.
#include "shim.h"

#include <threads.h>

static int status(int error) {
    switch (error) {
        case 0: return thrd_success;
        case EBUSY: return thrd_busy;
        case ETIMEDOUT: return thrd_timedout;
        default: return thrd_error;
    }
}

// On the supported processors, an `int` is returned in the same register as a pointer.
int thrd_create(thrd_t *id, thrd_start_t function, void *argument) {
    return status(pthread_create(id, NULL, (void *(*)(void *))(void *)function, argument));
}

int thrd_join(thrd_t id, int *code) {
    void *result;
    int error = pthread_join(id, &result);
    if (!error && code) *code = (int)(intptr_t)result;
    return status(error);
}

int thrd_sleep(const struct timespec *duration, struct timespec *remaining) {
    return nanosleep(duration, remaining);
}

void thrd_yield(void) {
    sched_yield();
}

void call_once(once_flag *flag, void (*function)(void)) {
    pthread_once((pthread_once_t *)flag, function);
}

int mtx_lock(mtx_t *mutex) {
    return status(pthread_mutex_lock((pthread_mutex_t *)mutex));
}

int mtx_timedlock(mtx_t *mutex, const struct timespec *time) {
    return status(pthread_mutex_timedlock((pthread_mutex_t *)mutex, time));
}

int mtx_trylock(mtx_t *mutex) {
    return status(pthread_mutex_trylock((pthread_mutex_t *)mutex));
}

int mtx_unlock(mtx_t *mutex) {
    return status(pthread_mutex_unlock((pthread_mutex_t *)mutex));
}

int cnd_wait(cnd_t *condition, mtx_t *mutex) {
    return status(pthread_cond_wait((pthread_cond_t *)condition, (pthread_mutex_t *)mutex));
}

int cnd_timedwait(cnd_t *condition, mtx_t *mutex, const struct timespec *time) {
    return status(pthread_cond_timedwait((pthread_cond_t *)condition, (pthread_mutex_t *)mutex, time));
}

int cnd_signal(cnd_t *condition) {
    return status(pthread_cond_signal((pthread_cond_t *)condition));
}

int cnd_broadcast(cnd_t *condition) {
    return status(pthread_cond_broadcast((pthread_cond_t *)condition));
}
