// The host's side of the protocol: commands, answers and the time.
//
// Each complete line of output is sent at once, so a crash loses none. The program's stdin is a real pipe that this file
// fills, so `poll`, `epoll`, `dup` and `O_NONBLOCK` treat it as they do in real time.
#include "shim.h"

#include <fcntl.h>
#include <inttypes.h>

enum {
    LINE_BYTES_MAX = 16 << 20,
    PARTIAL_BYTES_MAX = 1024,
    // The shim's descriptors start here, so that the program's own have their usual numbers.
    PRIVATE_DESCRIPTORS = 100,
};

typedef struct {
    char *bytes;
    size_t length, capacity;
} Buffer;

Time now;

static FILE *commands;
static int answers, stdin_writer;
// The input that does not fit into the pipe yet.
static Buffer input;
// The unfinished lines of stdout and stderr, and the line that is being sent.
static Buffer out_line, log_line, answer;
static bool out_line_has_grown;

static void append(Buffer *buffer, const char *bytes, size_t count) {
    if (count == 0) return;
    if (buffer->length + count > buffer->capacity) {
        buffer->capacity = 2 * (buffer->length + count);
        buffer->bytes = realloc(buffer->bytes, buffer->capacity);
        if (!buffer->bytes) _exit(EXIT_FAILURE);
    }
    memcpy(buffer->bytes + buffer->length, bytes, count);
    buffer->length += count;
}

static void send_line(const char *word, const char *text, size_t count) {
    answer.length = 0;
    append(&answer, word, strlen(word));
    append(&answer, text, count);
    append(&answer, "\n", 1);
    for (size_t sent = 0; sent < answer.length;) {
        ssize_t written = REAL(write)(answers, answer.bytes + sent, answer.length - sent);
        if (written < 0 && errno != EINTR) _exit(EXIT_FAILURE);
        if (written > 0) sent += written;
    }
}

// Returns the rest of the next command, which must start with `word`. It includes the line feed.
static char *receive(const char *word) {
    static char *line;
    static size_t capacity;
    if (getline(&line, &capacity, commands) <= 0) _exit(EXIT_SUCCESS);
    if (strncmp(line, word, strlen(word)) != 0) escape("its host received an unknown command");
    return line + strlen(word);
}

static int private_copy(int descriptor) {
    return fcntl(descriptor, F_DUPFD_CLOEXEC, PRIVATE_DESCRIPTORS);
}

uint64_t open_link(void) {
    answers = private_copy(STDOUT_FILENO);
    commands = REAL(fdopen)(private_copy(STDIN_FILENO), "r");
    int ends[2];
    if (!commands || pipe(ends) != 0) escape("its host has no free file descriptors");
    dup2(ends[0], STDIN_FILENO);
    stdin_writer = private_copy(ends[1]);
    fcntl(stdin_writer, F_SETFL, O_NONBLOCK);
    close(ends[0]);
    close(ends[1]);

    char *rest = receive("start ");
    uint64_t seed = strtoull(rest, &rest, 10);
    now = strtoull(rest, &rest, 10);
    rest[strcspn(rest, "\n")] = '\0';
    if (*rest != ' ' || chdir(rest + 1) != 0) escape("its host cannot enter the node's directory");
    return seed;
}

void await_step(Time deadline) {
    if (out_line_has_grown) {
        send_line("partial ", out_line.bytes, out_line.length < PARTIAL_BYTES_MAX ? out_line.length : PARTIAL_BYTES_MAX);
        out_line_has_grown = false;
    }
    char text[32];
    send_line("wait", text, deadline == NEVER ? 0 : snprintf(text, sizeof text, " %" PRIu64, deadline));

    char *rest;
    Time time = strtoull(receive("step "), &rest, 10);
    if (time > now) now = time;
    if (*rest == ' ') append(&input, rest + 1, strlen(rest + 1));
}

void feed_stdin(void) {
    if (input.length == 0) return;
    ssize_t written = REAL(write)(stdin_writer, input.bytes, input.length);
    if (written <= 0) return;
    input.length -= written;
    memmove(input.bytes, input.bytes + written, input.length);
}

void send_output(int descriptor, const char *bytes, size_t count) {
    bool is_out = descriptor == STDOUT_FILENO;
    Buffer *line = is_out ? &out_line : &log_line;
    while (count > 0) {
        const char *end = memchr(bytes, '\n', count);
        size_t length = end ? (size_t)(end - bytes) : count;
        if (line->length + length > LINE_BYTES_MAX) {
            line->length = 0;
            escape("it wrote more than 16 MiB in one line");
        }
        append(line, bytes, length);
        if (is_out) out_line_has_grown = !end;
        if (!end) return;

        send_line(is_out ? "out " : "log ", line->bytes, line->length);
        line->length = 0;
        bytes += length + 1;
        count -= length + 1;
    }
}

void finish_log(void) {
    if (log_line.length > 0) send_output(STDERR_FILENO, "\n", 1);
}

void escape(const char *cause) {
    start_once();
    finish_log();
    send_line("escape ", cause, strlen(cause));
    _exit(EXIT_FAILURE);
}
