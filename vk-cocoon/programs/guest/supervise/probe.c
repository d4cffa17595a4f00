#include "supervise/probe.h"

#include <signal.h>
#include <stdio.h>

#include "process/spawn.h"
#include "system/io.h"

#define SECONDS_MAX 86400

int cg_probe(const struct cg_guest *guest, size_t count, char **words) {
    struct cg_spawn spawn = {.argv = words + 1, .streams = {guest->null, guest->null, guest->null}};
    struct cg_spawn_error error;
    struct cg_child child;
    uint64_t seconds;

    if (count < 2 || !cg_parse_number(words[0], SECONDS_MAX, &seconds)) {
        fputs("cocoon-guest: usage: probe SECONDS WORD...\n", stderr);
        return CG_EXIT_USAGE;
    }
    /* A process in uninterruptible sleep survives SIGKILL. The lock keeps more of them from piling up. */
    int lock CG_AUTO_CLOSE = cg_lock(guest->state, "probe.lock", false);

    if (lock < 0)
        return CG_EXIT_SIGNAL_BASE + SIGKILL;
    if (!cg_spawn(guest, &spawn, &child, &error))
        return error.exit_code;
    cg_await_readable(child.fd, cg_now_ms() + (int64_t)seconds * 1000);
    kill(-child.pid, SIGKILL);
    return cg_child_wait(&child);
}
