#include "commands/key_input.h"

#include <ctype.h>
#include <errno.h>
#include <poll.h>
#include <termios.h>
#include <unistd.h>

#include "aio/io.h"
#include "base/text.h"
#include "meta/credential_secret.h"

#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define INPUT_BYTES (CC_CREDENTIAL_VALUE_BYTES_MAX + sizeof BYTE_ORDER_MARK "\r\n")
#define TERMINAL_LINE_BYTES 4096 /* Linux cuts a longer line to this */

/* Standard input stays blocking, since the shell shares it. */
CC_YIELDS static int read_input(bool is_terminal, char *text, size_t *count, struct cc_err *err) {
    size_t capacity = is_terminal ? TERMINAL_LINE_BYTES : INPUT_BYTES;

    while (*count < capacity) {
        if (is_terminal && memchr(text, '\n', *count))
            return 0;
        bool is_ready = poll(&(struct pollfd){.fd = STDIN_FILENO, .events = POLLIN}, 1, 0) > 0;
        int rc = is_ready ? 0 : cc_io_wait(STDIN_FILENO, CC_IO_READ, err);
        size_t added = 0;

        if (rc == 0)
            rc = cc_io_read(STDIN_FILENO, text + *count, capacity - *count, &added, err);
        if (rc != 0 || added == 0)
            return rc;
        *count += added;
    }
    return cc_err_set(err, CC_LIMIT, "the key on standard input is too long; a header may have %d bytes",
                      CC_CREDENTIAL_VALUE_BYTES_MAX);
}

CC_YIELDS static int read_hidden(struct kc_app *app, const char *prompt, char *text, size_t *count,
                                 struct cc_err *err) {
    struct termios before;

    if (tcgetattr(STDIN_FILENO, &before) != 0)
        return read_input(false, text, count, err);
    /* The program's signal handlers must be in place first, or Ctrl-C would leave the echo off. */
    int rc = cc_yield(err);

    if (rc != 0)
        return rc;
    struct termios hidden = before;

    hidden.c_lflag &= ~(tcflag_t)ECHO;
    /* After Ctrl-Z the shell would turn the echo on, and a quit would leave it off. */
    hidden.c_cc[VSUSP] = hidden.c_cc[VQUIT] = _POSIX_VDISABLE;
    if (tcsetattr(STDIN_FILENO, TCSANOW, &hidden) != 0)
        return cc_err_set(err, CC_IO, "turn off the terminal's echo: %s; pass the key through a pipe", strerror(errno));
    fputs(prompt, app->progress);
    fflush(app->progress);
    rc = read_input(true, text, count, err);

    /* Flushed, so that the shell does not get further lines of a paste. */
    cc_ignore(tcsetattr(STDIN_FILENO, TCSAFLUSH, &before), "it fails only when the terminal is gone");
    fputc('\n', app->progress);
    return rc;
}

int kc_read_key(struct kc_app *app, const char *prompt, const char **ret, struct cc_err *err) {
    char *text = CC_ARENA_ARRAY(&app->arena, char, INPUT_BYTES);
    size_t count = 0;
    int rc = read_hidden(app, prompt, text, &count, err);

    if (rc != 0)
        return rc;
    while (count > 0 && isspace((unsigned char)text[count - 1]))
        count--;
    text[count] = '\0';
    if (strcspn(text, "\r\n") != count)
        return cc_err_set(err, CC_INVALID, "standard input must have only the key, as one line of UTF-8");
    if (cc_text_starts_with(text, BYTE_ORDER_MARK))
        text += strlen(BYTE_ORDER_MARK);
    text += strspn(text, " \t");
    if (*text == '\0')
        return cc_err_set(err, CC_INVALID, "standard input is empty; type the key, or pass it through a pipe");
    *ret = text;
    return 0;
}
