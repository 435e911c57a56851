// The start and end of threads, their ids, and the number of cores.
#include "shim.h"

#include <sched.h>
#include <signal.h>
#include <sys/sysinfo.h>

// The size of a thread pool must not depend on the machine.
enum { CORES = 4 };

// Linux's process ids are below this number, so a virtual id never names a real process.
enum { FIRST_VIRTUAL_ID = 1 << 22 };

static pthread_key_t exit_key;

// The destructor of `exit_key`. It waits for the last round, because the program's own destructors need the turn.
static void end_thread(void *thread) {
    if (++current()->destructor_rounds < PTHREAD_DESTRUCTOR_ITERATIONS) {
        pthread_setspecific(exit_key, thread);
    } else {
        leave();
    }
}

void adopt_main_thread(void) {
    Thread *thread = add_thread();
    thread->id = pthread_self();
    thread->turn = 1;
    enter(thread);
    pthread_key_create(&exit_key, end_thread);
    pthread_setspecific(exit_key, thread);
}

static void *run_thread(void *argument) {
    Thread *thread = argument;
    enter(thread);
    pthread_setspecific(exit_key, thread);
    return thread->function(thread->argument);
}

int pthread_create(pthread_t *id, const pthread_attr_t *attributes, void *(*function)(void *), void *argument) {
    start_once();
    Thread *thread = add_thread();
    thread->function = function;
    thread->argument = argument;
    int error = REAL(pthread_create)(id, attributes, run_thread, thread);
    if (error) {
        remove_thread(thread);
        return error;
    }
    thread->id = *id;
    offer_turn();
    return 0;
}

int pthread_timedjoin_np(pthread_t id, void **result, const struct timespec *time) {
    Thread *thread = find_thread(id);
    if (thread == current()) return EDEADLK;
    if (thread && !block(thread, deadline_at(time))) return ETIMEDOUT;
    return REAL(pthread_join)(id, result);
}

int pthread_join(pthread_t id, void **result) {
    return pthread_timedjoin_np(id, result, NULL);
}

int sched_yield(void) {
    spend(POLL_COST);
    offer_turn();
    return 0;
}

// Programs derive seeds and names from these ids, so the ids differ between nodes and repeat with the seed.
pid_t getpid(void) {
    start_once();
    return FIRST_VIRTUAL_ID + clock_offset;
}

pid_t gettid(void) {
    return getpid() + current()->number;
}

int kill(pid_t process, int signal) {
    if (process != getpid()) escape("it sent a signal to another process (kill)");
    return raise(signal);
}

int sched_getaffinity(pid_t process, size_t size, cpu_set_t *cores) {
    CPU_ZERO_S(size, cores);
    for (int core = 0; core < CORES; core++) CPU_SET_S(core, size, cores);
    return 0;
}

int get_nprocs(void) {
    return CORES;
}

long sysconf(int name) {
    return name == _SC_NPROCESSORS_ONLN || name == _SC_NPROCESSORS_CONF ? CORES : REAL(sysconf)(name);
}
