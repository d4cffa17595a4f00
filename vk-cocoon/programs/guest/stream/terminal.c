#include "stream/terminal.h"

#include <endian.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>

#include "process/spawn.h"
#include "process/streams.h"
#include "system/buffer.h"
#include "system/io.h"
#include "system/text.h"

#define CHUNK_BYTES 4096
#define TYPED_BYTES_MAX ((size_t)1 << 20)
/* More than a terminal holds, so that a background process cannot delay the exit code. */
#define LAST_CHUNKS_MAX 64

static bool read_frame(int terminal, struct cg_buffer *typed) {
    static char data[UINT16_MAX];
    uint16_t header[3];

    if (!cg_read_exactly(STDIN_FILENO, header, sizeof header) ||
        !cg_read_exactly(STDIN_FILENO, data, be16toh(header[2])))
        return false;
    if (header[0])
        ioctl(terminal, TIOCSWINSZ, &(struct winsize){.ws_row = be16toh(header[0]), .ws_col = be16toh(header[1])});
    cg_buffer_append(typed, data, be16toh(header[2]));
    return true;
}

static bool copy_output(int terminal) {
    char chunk[CHUNK_BYTES];
    ssize_t count = read(terminal, chunk, sizeof chunk);

    return count > 0 && cg_write_all(STDOUT_FILENO, chunk, (size_t)count);
}

static int relay(int terminal, struct cg_child *child, struct cg_buffer *typed) {
    enum { INPUT, KEYS, OUTPUT, EXIT };

    cg_child_reap_early(child);
    for (;;) {
        struct pollfd fds[] = {[INPUT] = {STDIN_FILENO, cg_buffer_length(typed) < TYPED_BYTES_MAX ? POLLIN : 0, 0},
                               [KEYS] = {cg_buffer_length(typed) > 0 ? terminal : -1, POLLOUT, 0},
                               [OUTPUT] = {terminal, POLLIN, 0},
                               [EXIT] = {child->fd, POLLIN, 0}};

        poll(fds, CG_LENGTH(fds), -1);
        if (fds[EXIT].revents)
            break;
        if (fds[INPUT].revents && !read_frame(terminal, typed))
            return CG_EXIT_SIGNAL_BASE + SIGHUP;
        if (fds[KEYS].revents && !cg_buffer_flush(typed, terminal))
            cg_buffer_clear(typed);
        if (fds[OUTPUT].revents)
            copy_output(terminal);
    }
    for (int i = 0; i < LAST_CHUNKS_MAX && copy_output(terminal); i++)
        continue;
    return cg_child_wait(child);
}

/* As a process of the image's user, `run` could not become another one. */
static struct cg_spawn spawn_of(size_t count, char **words) {
    bool names_user = count > 4 && cg_equal(words[0], CG_TERMINAL_PROGRAM_PATH) && cg_equal(words[1], "hosted") &&
                      cg_equal(words[2], "run");

    return (struct cg_spawn){.argv = names_user ? words + 4 : words,
                             .user = names_user && words[3][0] ? words[3] : NULL,
                             .is_terminal = true,
                             .streams = {-1, -1, -1}};
}

/* The command's end of the terminal stays open here too, so that a command may close it and open /dev/tty later. */
int cg_terminal(const struct cg_guest *guest, size_t count, char **words) {
    struct cg_spawn spawn = spawn_of(count, words);
    int ours[3] = {-1, -1, -1}, code = CG_EXIT_CANNOT_RUN;
    struct cg_buffer typed = {0};
    struct cg_spawn_error error;
    struct cg_child child;

    if (count == 0)
        return CG_EXIT_USAGE;
    if (!cg_streams_open_terminal(&(struct winsize){.ws_row = 24, .ws_col = 80}, ours, spawn.streams)) {
        cg_write_all(STDOUT_FILENO, CG_VERB_UNAVAILABLE, 1);
    } else if (cg_write_all(STDOUT_FILENO, CG_VERB_READY, 1) && read_frame(ours[0], &typed)) {
        if (cg_spawn(guest, &spawn, &child, &error)) {
            code = relay(ours[0], &child, &typed);
        } else {
            dprintf(STDOUT_FILENO, "%s\r", error.message);
            code = error.exit_code;
        }
    }
    cg_streams_close(spawn.streams);
    cg_streams_close(ours);
    cg_buffer_clear(&typed);
    return code;
}
