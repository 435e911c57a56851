// Reading, writing and waiting for file descriptors.
//
// Pipes, eventfds and epoll sets stay real. Only this process can make them ready, so the shim asks the kernel without
// a timeout, and blocks in the scheduler instead.
#include "shim.h"

#include <fcntl.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/select.h>
#include <sys/socket.h>
#include <sys/uio.h>

static int poll_until(struct pollfd *descriptors, nfds_t count, Time deadline) {
    for (;;) {
        feed_stdin();
        int ready = REAL(poll)(descriptors, count, 0);
        if (ready != 0 || !block_on_descriptors(descriptors, count, deadline)) return ready;
    }
}

// Returns when a read of the descriptor would not block.
static void await_input(int descriptor) {
    start_once();
    int flags = fcntl(descriptor, F_GETFL);
    if (flags == -1 || (flags & O_ACCMODE) == O_WRONLY) return;
    poll_until(&(struct pollfd){.fd = descriptor, .events = POLLIN}, 1, flags & O_NONBLOCK ? now : NEVER);
}

ssize_t read(int descriptor, void *bytes, size_t count) {
    if (descriptor != STDIN_FILENO && is_random_device(descriptor)) {
        fill_randomly(bytes, count);
        return count;
    }
    if (count > 0) await_input(descriptor);
    return REAL(read)(descriptor, bytes, count);
}

ssize_t readv(int descriptor, const struct iovec *parts, int count) {
    if (count > 0 && is_random_device(descriptor)) return read(descriptor, parts->iov_base, parts->iov_len);
    await_input(descriptor);
    return REAL(readv)(descriptor, parts, count);
}

ssize_t recv(int descriptor, void *bytes, size_t count, int flags) {
    if (!(flags & MSG_DONTWAIT)) await_input(descriptor);
    return REAL(recv)(descriptor, bytes, count, flags);
}

int eventfd_read(int descriptor, eventfd_t *value) {
    return read(descriptor, value, sizeof *value) == sizeof *value ? 0 : -1;
}

static bool is_output(int descriptor) {
    return descriptor == STDOUT_FILENO || descriptor == STDERR_FILENO;
}

ssize_t write(int descriptor, const void *bytes, size_t count) {
    start_once();
    if (is_output(descriptor)) {
        send_output(descriptor, bytes, count);
        return count;
    }
    ssize_t written = REAL(write)(descriptor, bytes, count);
    if (written > 0) wake_for_descriptors();
    return written;
}

ssize_t writev(int descriptor, const struct iovec *parts, int count) {
    if (!is_output(descriptor)) return REAL(writev)(descriptor, parts, count);
    ssize_t total = 0;
    for (int index = 0; index < count; index++) total += write(descriptor, parts[index].iov_base, parts[index].iov_len);
    return total;
}

// No signal ever arrives from outside, so the functions below ignore signal masks.

int poll(struct pollfd *descriptors, nfds_t count, int milliseconds) {
    return poll_until(descriptors, count, deadline_after_milliseconds(milliseconds));
}

int ppoll(struct pollfd *descriptors, nfds_t count, const struct timespec *timeout, const sigset_t *mask) {
    return poll_until(descriptors, count, deadline_after(timeout));
}

static int select_until(int limit, fd_set *readable, fd_set *writable, fd_set *urgent, Time deadline) {
    struct pollfd descriptors[FD_SETSIZE];
    nfds_t count = 0;
    for (int descriptor = 0; descriptor < limit && descriptor < FD_SETSIZE; descriptor++) {
        short events = 0;
        if (readable && FD_ISSET(descriptor, readable)) events |= POLLIN;
        if (writable && FD_ISSET(descriptor, writable)) events |= POLLOUT;
        if (urgent && FD_ISSET(descriptor, urgent)) events |= POLLPRI;
        if (events) descriptors[count++] = (struct pollfd){.fd = descriptor, .events = events};
    }
    poll_until(descriptors, count, deadline);
    return REAL(select)(limit, readable, writable, urgent, &(struct timeval){0});
}

int pselect(int limit, fd_set *readable, fd_set *writable, fd_set *urgent, const struct timespec *timeout,
            const sigset_t *mask) {
    return select_until(limit, readable, writable, urgent, deadline_after(timeout));
}

int select(int limit, fd_set *readable, fd_set *writable, fd_set *urgent, struct timeval *timeout) {
    if (!timeout) return select_until(limit, readable, writable, urgent, NEVER);
    Time deadline = deadline_after(&(struct timespec){timeout->tv_sec, timeout->tv_usec * MICROSECOND});
    int ready = select_until(limit, readable, writable, urgent, deadline);
    // Linux stores the remaining time.
    Time remaining = deadline > now ? deadline - now : 0;
    *timeout = (struct timeval){remaining / SECOND, remaining % SECOND / MICROSECOND};
    return ready;
}

static int epoll_until(int set, struct epoll_event *events, int capacity, Time deadline) {
    struct pollfd descriptor = {.fd = set, .events = POLLIN};
    for (;;) {
        feed_stdin();
        int ready = REAL(epoll_wait)(set, events, capacity, 0);
        if (ready != 0 || !block_on_descriptors(&descriptor, 1, deadline)) return ready;
    }
}

int epoll_wait(int set, struct epoll_event *events, int capacity, int milliseconds) {
    return epoll_until(set, events, capacity, deadline_after_milliseconds(milliseconds));
}

int epoll_pwait(int set, struct epoll_event *events, int capacity, int milliseconds, const sigset_t *mask) {
    return epoll_wait(set, events, capacity, milliseconds);
}

int epoll_pwait2(int set, struct epoll_event *events, int capacity, const struct timespec *timeout, const sigset_t *mask) {
    return epoll_until(set, events, capacity, deadline_after(timeout));
}

// Programs built with _FORTIFY_SOURCE call these names, with the size of the buffer.

ssize_t __read_chk(int descriptor, void *bytes, size_t count, size_t size) {
    if (count > size) abort();
    return read(descriptor, bytes, count);
}

int __poll_chk(struct pollfd *descriptors, nfds_t count, int milliseconds, size_t size) {
    if (count > size / sizeof *descriptors) abort();
    return poll(descriptors, count, milliseconds);
}

int __ppoll_chk(struct pollfd *descriptors, nfds_t count, const struct timespec *timeout, const sigset_t *mask,
                size_t size) {
    if (count > size / sizeof *descriptors) abort();
    return ppoll(descriptors, count, timeout, mask);
}
