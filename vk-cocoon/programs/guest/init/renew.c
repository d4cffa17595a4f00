#include "init/renew.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>

#include "init/erase.h"
#include "setup/machine.h"
#include "supervise/ensure.h"
#include "supervise/order.h"
#include "system/io.h"

#define RECORD "renewal"

struct renewal {
    char machine[CG_NAME_BYTES]; /* "" = there is none */
    bool is_idle, is_finished;
    int error; /* the errno of a finished one, or 0 */
};

static struct renewal load(const struct cg_guest *guest) {
    struct renewal renewal;

    cg_read_record(guest->disk, RECORD, &renewal, sizeof renewal);
    renewal.machine[sizeof renewal.machine - 1] = '\0';
    return renewal;
}

static bool store(const struct cg_guest *guest, const struct renewal *renewal) {
    return cg_replace_file(guest->disk, RECORD, renewal, sizeof *renewal) || cg_fail("record the build's reboot");
}

static struct cg_machine present_machine(const struct cg_guest *guest) {
    struct cg_machine machine = {};
    int lock = cg_machine_lock(guest, &machine);

    cg_close(&lock);
    return machine;
}

static bool is_finished_here(const struct cg_guest *guest, const struct renewal *renewal) {
    struct cg_machine machine = present_machine(guest);

    return renewal->is_finished && cg_equal(renewal->machine, machine.name);
}

/* The node orders the command last, once the guest has its variables. */
static int report(const struct cg_guest *guest, const struct renewal *renewal) {
    struct cg_status status = cg_status_load(guest);

    errno = renewal->error;
    if (renewal->error != 0) {
        cg_fail("erase the disk's free blocks");
        return CG_EXIT_NOT_ERASED;
    }
    return renewal->is_idle || (status.number > 0 && status.state != CG_COMMAND_STARTING) ? 0 : CG_EXIT_RENEWING;
}

int cg_renew(const struct cg_guest *guest, size_t count, char **words) {
    if (count == 1 && cg_equal(words[0], "check"))
        return 0;
    if (count > 1 || (count == 1 && !cg_equal(words[0], "idle"))) {
        fputs("cocoon-guest: usage: renew [idle|check]\n", stderr);
        return CG_EXIT_USAGE;
    }
    int lock CG_AUTO_CLOSE = cg_lock(guest->state, RECORD ".lock", true);
    struct renewal renewal = load(guest);
    struct cg_machine machine = present_machine(guest);

    if (lock < 0 || !machine.name[0]) {
        cg_fail("read the machine's name");
        return CG_EXIT_NOT_ERASED;
    }
    if (is_finished_here(guest, &renewal))
        return report(guest, &renewal);
    renewal = (struct renewal){.is_idle = count == 1};
    cg_copy(renewal.machine, sizeof renewal.machine, machine.name);
    return store(guest, &renewal) && kill(1, SIGTERM) == 0 ? CG_EXIT_RENEWING : CG_EXIT_NOT_ERASED;
}

/* No call is served between this and the reboot, so a finished record also proves the reboot. */
void cg_renew_finish(const struct cg_guest *guest) {
    struct renewal renewal = load(guest);

    if (!renewal.machine[0] || renewal.is_finished)
        return;
    sync();
    renewal.error = cg_erase_deleted(guest) ? 0 : errno;
    renewal.is_finished = true;
    store(guest, &renewal);
}

int cg_ensure_unless_idle(const struct cg_guest *guest, size_t count, char **words) {
    struct renewal renewal = load(guest);

    return renewal.is_idle && is_finished_here(guest, &renewal) ? CG_COMMAND_RUNNING : cg_ensure(guest, count, words);
}
