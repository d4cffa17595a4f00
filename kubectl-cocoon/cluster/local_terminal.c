#include "cluster/local_terminal.h"

#include <errno.h>
#include <signal.h>
#include <sys/eventfd.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

#include "base/file.h"

static const int ENDING_SIGNALS[] = {SIGHUP,  SIGINT,  SIGQUIT, SIGILL,  SIGTRAP, SIGABRT, SIGBUS,    SIGFPE,  SIGUSR1,
                                     SIGSEGV, SIGUSR2, SIGALRM, SIGTERM, SIGXCPU, SIGXFSZ, SIGVTALRM, SIGPROF, SIGSYS};

/* Global for the signal handlers. */
static struct termios original;
static struct sigaction earlier_actions[NSIG];
static int resizes; /* an eventfd */

static void note_resize(int number CC_UNUSED) {
    int cause = errno;

    eventfd_write(resizes, 1);
    errno = cause;
}

static void restore_and_pass_on(int number) {
    tcsetattr(STDIN_FILENO, TCSANOW, &original);
    sigaction(number, &earlier_actions[number], nullptr);
    raise(number);
}

static void guard_signals(void) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(ENDING_SIGNALS); i++) {
        int number = ENDING_SIGNALS[i];

        sigaction(number, nullptr, &earlier_actions[number]);
        if (earlier_actions[number].sa_handler != SIG_IGN)
            sigaction(number, &(struct sigaction){.sa_handler = restore_and_pass_on, .sa_flags = SA_RESTART}, nullptr);
    }
}

/* The loop may have changed an action meanwhile. */
static void release_signals(void) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(ENDING_SIGNALS); i++) {
        struct sigaction present;

        if (sigaction(ENDING_SIGNALS[i], nullptr, &present) == 0 && present.sa_handler == restore_and_pass_on)
            sigaction(ENDING_SIGNALS[i], &earlier_actions[ENDING_SIGNALS[i]], nullptr);
    }
}

static int make_raw(struct kc_local_terminal *terminal, struct cc_err *err) {
    if (tcgetattr(STDIN_FILENO, &original) != 0)
        return cc_err_errno(err, errno, "read the terminal's settings");
    struct termios raw = original;

    resizes = eventfd(0, EFD_NONBLOCK | EFD_CLOEXEC);
    sigaction(SIGWINCH, &(struct sigaction){.sa_handler = note_resize, .sa_flags = SA_RESTART}, nullptr);
    terminal->is_raw = true;
    guard_signals();
    cfmakeraw(&raw);
    return tcsetattr(STDIN_FILENO, TCSANOW, &raw) == 0 ? 0 : cc_err_errno(err, errno, "set the terminal's raw mode");
}

CC_YIELDS static int next_size(void *ctx, struct kc_terminal_size *ret, struct cc_err *err) {
    struct kc_local_terminal *terminal = ctx;
    eventfd_t count;
    struct winsize size = {0};
    int rc = terminal->is_raw ? cc_io_read(resizes, &count, sizeof count, &(size_t){0}, err) : make_raw(terminal, err);

    if (rc == 0 && ioctl(STDIN_FILENO, TIOCGWINSZ, &size) != 0)
        return cc_err_errno(err, errno, "read the terminal's size");
    *ret = (struct kc_terminal_size){.columns = size.ws_col, .rows = size.ws_row};
    return rc;
}

struct kc_terminal_sizes kc_local_terminal_sizes(struct kc_local_terminal *terminal) {
    return (struct kc_terminal_sizes){next_size, terminal};
}

void kc_local_terminal_restore(struct kc_local_terminal *terminal) {
    if (!terminal->is_raw)
        return;
    tcsetattr(STDIN_FILENO, TCSANOW, &original);
    release_signals();
    signal(SIGWINCH, SIG_DFL);
    cc_fd_close(resizes);
    terminal->is_raw = false;
}
