// C's streams, on which C++ builds its own. glibc's streams would read and write without calling the shim.
#include "shim.h"

#include <fcntl.h>
#include <stdio_ext.h>
#include <sys/stat.h>

static ssize_t read_stream(void *descriptor, char *bytes, size_t count) {
    return read((intptr_t)descriptor, bytes, count);
}

static ssize_t write_stream(void *descriptor, const char *bytes, size_t count) {
    ssize_t written = write((intptr_t)descriptor, bytes, count);
    return written < 0 ? 0 : written;
}

static int close_stream(void *descriptor) {
    return close((intptr_t)descriptor);
}

static FILE *open_stream(int descriptor, const char *mode) {
    cookie_io_functions_t functions = {.read = read_stream, .write = write_stream, .close = close_stream};
    FILE *stream = fopencookie((void *)(intptr_t)descriptor, mode, functions);
    if (!stream) return NULL;
    // The result of `fileno`.
    stream->_fileno = descriptor;
    // A thread that waits for input would hold the stream's lock, and `fflush(NULL)` would then block with the turn.
    __fsetlocking(stream, FSETLOCKING_BYCALLER);
    return stream;
}

// The buffering is the same as for pipes, so a missing `fflush` fails as in real time.
void replace_standard_streams(void) {
    stdin = open_stream(STDIN_FILENO, "r");
    stdout = open_stream(STDOUT_FILENO, "w");
    stderr = open_stream(STDERR_FILENO, "w");
    setvbuf(stderr, NULL, _IONBF, 0);
}

FILE *fdopen(int descriptor, const char *mode) {
    struct stat file;
    bool may_block = fstat(descriptor, &file) == 0 && !S_ISREG(file.st_mode);
    return may_block ? open_stream(descriptor, mode) : REAL(fdopen)(descriptor, mode);
}

FILE *fopen(const char *path, const char *mode) {
    bool is_random = strcmp(path, "/dev/urandom") == 0 || strcmp(path, "/dev/random") == 0;
    if (!is_random && strcmp(path, "/dev/stdin") != 0) return REAL(fopen)(path, mode);
    int descriptor = open(path, O_RDONLY | O_CLOEXEC);
    return descriptor < 0 ? NULL : open_stream(descriptor, mode);
}

FILE *fopen64(const char *path, const char *mode) {
    return fopen(path, mode);
}

// glibc cannot reopen the shim's streams. A redirected stderr stays in the node's log.
FILE *freopen(const char *path, const char *mode, FILE *stream) {
    if (stream != stdin && stream != stdout && stream != stderr) return REAL(freopen)(path, mode, stream);
    if (path && stream != stderr) escape("it redirected stdin or stdout (freopen)");
    return stream;
}

FILE *freopen64(const char *path, const char *mode, FILE *stream) {
    return freopen(path, mode, stream);
}

// A thread that has locked a stream keeps the turn until it blocks, so the pieces of its line stay together.

void flockfile(FILE *stream) {
    current()->locked_streams++;
}

int ftrylockfile(FILE *stream) {
    flockfile(stream);
    return 0;
}

void funlockfile(FILE *stream) {
    current()->locked_streams--;
}
