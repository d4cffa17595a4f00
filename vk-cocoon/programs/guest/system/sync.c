#include "system/sync.h"

#include <errno.h>
#include <linux/fs.h>
#include <signal.h>
#include <sys/ioctl.h>

#include "system/io.h"

/* This file holds the time until which the file system stays frozen. */
#define RECORD "frozen"
#define POLL_MS 20

static bool extend_limit(const struct cg_guest *guest) {
    int64_t until_ms = cg_now_ms() + CG_FROZEN_MS;

    return cg_replace_file(guest->state, RECORD, &until_ms, sizeof until_ms);
}

/* One process both freezes and thaws, so it has to outlive the call and must not be the victim of an OOM kill. It
 * writes a byte to `ready` once the file system is frozen. If it already is, this call only extends the limit. */
static void hold_frozen(const struct cg_guest *guest, int ready) {
    int64_t until_ms;

    for (int fd = 0; fd < 3; fd++)
        dup2(guest->null, fd);
    if (setsid() < 0 || !cg_write_text(AT_FDCWD, "/proc/self/oom_score_adj", "-1000") || !extend_limit(guest))
        return;
    signal(SIGPIPE, SIG_IGN); /* the thaw has to follow even if the caller is gone */
    bool has_frozen_it = ioctl(guest->disk, FIFREEZE, 0) == 0;

    if (has_frozen_it || errno == EBUSY)
        cg_write_all(ready, "", 1);
    if (!has_frozen_it)
        return;
    while (cg_read_record(guest->state, RECORD, &until_ms, sizeof until_ms) && cg_now_ms() < until_ms)
        cg_pause_ms(POLL_MS);
    ioctl(guest->disk, FITHAW, 0);
}

/* The disk also gets a syncfs, because that reports a failed write and sync does not. */
int cg_sync(const struct cg_guest *guest, size_t count, char **words) {
    int ready[2];
    char byte;

    (void)count, (void)words;
    sync();
    if (syncfs(guest->disk) < 0 || pipe2(ready, O_CLOEXEC) < 0)
        return 1;
    if (fork() == 0) {
        hold_frozen(guest, ready[1]);
        _exit(0);
    }
    close(ready[1]);
    bool is_frozen = cg_await_readable(ready[0], cg_now_ms() + CG_FROZEN_MS) && cg_read_exactly(ready[0], &byte, 1);

    close(ready[0]);
    return is_frozen ? 0 : 1;
}

void cg_thaw(const struct cg_guest *guest) {
    unlinkat(guest->state, RECORD, 0);
}
