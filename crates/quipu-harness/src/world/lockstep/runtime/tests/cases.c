// Small programs for the shim. The file `case` in the working directory names the one to run.
#define _GNU_SOURCE
#include <assert.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/random.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/time.h>
#include <threads.h>
#include <time.h>
#include <unistd.h>

#define EPOCH 1700000000

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_rwlock_t rwlock = PTHREAD_RWLOCK_INITIALIZER;
static pthread_cond_t condition = PTHREAD_COND_INITIALIZER;
static pthread_barrier_t barrier;
static sem_t semaphore;
static int flag, initializations, serial_threads, ends[2];

static void say(const char *text) {
    puts(text);
    fflush(stdout);
}

static pthread_t spawn(void *(*function)(void *)) {
    pthread_t thread;
    assert(pthread_create(&thread, NULL, function, NULL) == 0);
    return thread;
}

static const struct timespec *in_two_seconds(void) {
    static struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time);
    time.tv_sec += 2;
    return &time;
}

static void test_randomness(void) {
    unsigned long numbers[3];
    assert(getrandom(&numbers[0], 8, 0) == 8);
    assert(read(open("/dev/urandom", O_RDONLY), &numbers[1], 8) == 8);
    assert(fread(&numbers[2], 8, 1, fopen("/dev/urandom", "rb")) == 1);
    for (int index = 0; index < 3; index++) printf("random %lu\n", numbers[index]);
}

static void test_clocks(void) {
    sleep(1);
    usleep(2000000);
    nanosleep(&(struct timespec){.tv_sec = 3}, NULL);
    clock_nanosleep(CLOCK_REALTIME, TIMER_ABSTIME, in_two_seconds(), NULL);
    poll(NULL, 0, 3000);
    select(0, NULL, NULL, NULL, &(struct timeval){.tv_sec = 4});
    struct timeval day;
    struct timespec monotonic, utc;
    gettimeofday(&day, NULL);
    clock_gettime(CLOCK_MONOTONIC, &monotonic);
    timespec_get(&utc, TIME_UTC);
    printf("%ld %ld %ld ", time(NULL) - EPOCH, day.tv_sec - EPOCH, monotonic.tv_sec - EPOCH);
    printf("%ld %ld\n", utc.tv_sec - EPOCH, clock() / CLOCKS_PER_SEC);
}

static void *contend(void *unused) {
    pthread_mutex_t own = PTHREAD_ERRORCHECK_MUTEX_INITIALIZER_NP;
    pthread_mutex_lock(&own);
    assert(pthread_mutex_lock(&own) == EDEADLK);
    if (pthread_mutex_timedlock(&mutex, in_two_seconds()) == ETIMEDOUT) say("mutex");
    if (pthread_rwlock_timedwrlock(&rwlock, in_two_seconds()) == ETIMEDOUT) say("rwlock");
    if (pthread_cond_timedwait(&condition, &own, in_two_seconds()) == ETIMEDOUT) say("condition");
    if (sem_timedwait(&semaphore, in_two_seconds()) == -1 && errno == ETIMEDOUT) say("semaphore");
    pthread_cond_wait(&condition, &own);
    pthread_mutex_lock(&mutex);
    pthread_rwlock_wrlock(&rwlock);
    sem_wait(&semaphore);
    say("all free");
    return NULL;
}

static void test_locks(void) {
    sem_init(&semaphore, 0, 0);
    pthread_mutex_lock(&mutex);
    pthread_rwlock_rdlock(&rwlock);
    pthread_t thread = spawn(contend);
    sleep(9);
    pthread_cond_signal(&condition);
    usleep(400000);
    pthread_mutex_unlock(&mutex);
    usleep(400000);
    pthread_rwlock_unlock(&rwlock);
    usleep(400000);
    sem_post(&semaphore);
    pthread_join(thread, NULL);
}

static void initialize_slowly(void) {
    sleep(3);
    initializations++;
}

static void *meet(void *unused) {
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    pthread_once(&once, initialize_slowly);
    if (pthread_barrier_wait(&barrier) == PTHREAD_BARRIER_SERIAL_THREAD) serial_threads++;
    return NULL;
}

static void test_meeting(void) {
    pthread_barrier_init(&barrier, NULL, 2);
    pthread_t one = spawn(meet), other = spawn(meet);
    pthread_join(one, NULL);
    pthread_join(other, NULL);
    printf("once %d, serial %d\n", initializations, serial_threads);
}

static int signal_later(void *c11_condition) {
    thrd_sleep(&(struct timespec){.tv_sec = 2}, NULL);
    cnd_signal(c11_condition);
    return 7;
}

static void test_c11(void) {
    mtx_t lock;
    cnd_t signal;
    thrd_t thread;
    int code;
    mtx_init(&lock, mtx_plain);
    cnd_init(&signal);
    mtx_lock(&lock);
    thrd_create(&thread, signal_later, &signal);
    cnd_wait(&signal, &lock);
    thrd_join(thread, &code);
    printf("%d\n", code);
}

static void *write_later(void *unused) {
    sleep(2);
    assert(write(ends[1], "x", 1) == 1);
    return NULL;
}

static void test_poll(void) {
    if (poll(&(struct pollfd){.fd = 0, .events = POLLIN}, 1, 500) == 0) say("timeout");
    fd_set readable;
    FD_ZERO(&readable);
    FD_SET(0, &readable);
    assert(select(1, &readable, NULL, NULL, NULL) == 1 && FD_ISSET(0, &readable));
    char line[16];
    volatile size_t size = sizeof line;
    assert(write(1, line, read(0, line, size)) == 6);

    int set = epoll_create1(0);
    struct epoll_event event = {.events = EPOLLIN};
    assert(pipe(ends) == 0 && epoll_ctl(set, EPOLL_CTL_ADD, ends[0], &event) == 0);
    spawn(write_later);
    if (epoll_wait(set, &event, 1, -1) == 1) say("pipe");
}

static void *raise_flag_later(void *unused) {
    sleep(1);
    pthread_mutex_lock(&mutex);
    flag = 1;
    pthread_mutex_unlock(&mutex);
    return NULL;
}

// Time must pass in loops that never block.
static void test_busy(void) {
    char line[16] = "";
    fcntl(0, F_SETFL, O_NONBLOCK);
    while (read(0, line, 5) < 0) {}
    say(line);
    while (time(NULL) < EPOCH + 2) {}
    // The wall clock is up to a millisecond ahead.
    usleep(1000);
    say("clock");
    spawn(raise_flag_later);
    for (int seen = 0; !seen; pthread_mutex_unlock(&mutex)) {
        pthread_mutex_lock(&mutex);
        seen = flag;
    }
    say("flag");
}

static void *flush_all(void *unused) {
    usleep(1000);
    printf("half");
    fflush(NULL);
    return NULL;
}

static void test_streams(void) {
    char line[16];
    spawn(flush_all);
    assert(fileno(stdin) == 0 && freopen(NULL, "rb", stdin));
    printf(" %s", fgets(line, sizeof line, stdin));
    fflush(stdout);
    puts("not flushed");
    pause();
}

static void test_abort(void) {
    say("sent");
    fputs("whole\nunfinished", stderr);
    abort();
}

static void *outlive_main(void *unused) {
    sleep(1);
    puts("last thread");
    return NULL;
}

static void test_main_exits(void) {
    spawn(outlive_main);
    pthread_exit(NULL);
}

int main(void) {
    char name[32];
    assert(fgets(name, sizeof name, fopen("case", "r")));
#define CASE(label) if (strcmp(name, #label) == 0)
    CASE(randomness) test_randomness();
    CASE(clocks) test_clocks();
    CASE(locks) test_locks();
    CASE(meeting) test_meeting();
    CASE(c11) test_c11();
    CASE(poll) test_poll();
    CASE(busy) test_busy();
    CASE(streams) test_streams();
    CASE(abort) test_abort();
    CASE(main_exits) test_main_exits();
    CASE(socket) socket(AF_UNIX, SOCK_STREAM, 0);
    CASE(child) fork();
    CASE(alarm) alarm(1);
    CASE(long_line) printf("%*s", 17 << 20, "");
    return 0;
}
