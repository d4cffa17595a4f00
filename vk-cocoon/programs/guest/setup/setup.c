#include "setup/setup.h"

#include <stdio.h>
#include <string.h>
#include <sys/eventfd.h>

#include "network/connections.h"
#include "process/password.h"
#include "setup/clock.h"
#include "setup/etc.h"
#include "setup/nics.h"
#include "setup/request.h"
#include "system/entropy.h"
#include "system/io.h"
#include "system/sync.h"

/* A person who runs it in a terminal sends no input. */
#define INPUT_MS 10000
enum { CLOCK = 1, ENTROPY = 2, IDENTITY = 4, NETWORK = 8, PASSWORD = 16, FAILED = 64 };

/* `line` starts zeroed. */
static void read_line(char *line, size_t capacity, int64_t deadline_ms) {
    for (size_t length = 0; !strchr(line, '\n') && cg_await_readable(STDIN_FILENO, deadline_ms);) {
        ssize_t count = read(STDIN_FILENO, line + length, capacity - 1 - length);

        if (count <= 0)
            return;
        length += (size_t)count;
    }
}

/* A resume is reseeded too, since a rollback would repeat the random numbers that followed its snapshot. */
static int set_identity(const struct cg_guest *guest, const struct cg_setup_request *request,
                        struct cg_machine *machine) {
    bool is_reseeded = cg_reseed(guest, request->seed, strlen(request->seed)) && request->seed[0];
    bool is_renamed = !cg_equal(machine->name, request->name);
    struct cg_machine next = *machine;

    if (!is_renamed && (!request->confirms || machine->is_confirmed))
        return 0;
    next.since_boot.is_fork |= is_renamed && !request->is_boot;
    next.since_boot.is_root_locked = false;
    int failed = is_reseeded || !next.since_boot.is_fork ? 0 : ENTROPY;

    next.is_confirmed = request->confirms && !failed;
    cg_copy(next.name, sizeof next.name, request->name);
    cg_machine_set_id(&next, request->new_id);
    if (!cg_etc_set_identity(guest, &next, true))
        return failed | IDENTITY;
    char *id CG_AUTO_FREE = cg_format("%s\n", next.id);

    /* D-Bus prefers its own copy, which few images have. */
    cg_write_text(AT_FDCWD, "/var/lib/dbus/machine-id", id);
    *machine = next;
    return failed;
}

static int set_network(struct cg_setup_request *request, struct cg_machine *machine) {
    bool is_new_vm = machine->since_boot.vm[0] ? !cg_equal(machine->since_boot.vm, request->vm) : !request->is_boot;
    enum cg_nics_result result = cg_nics_apply(&machine->nics, &request->nics, is_new_vm);

    if (result == CG_NICS_FAILED)
        return NETWORK;
    if (is_new_vm)
        cg_connections_review(true);
    if (request->nics.count > 0)
        machine->nics = request->nics;
    cg_copy(machine->since_boot.vm, sizeof machine->since_boot.vm, request->vm);
    return result == CG_NICS_MISNAMED ? IDENTITY : 0;
}

/* Once for each boot and fork, so that a password which the user has set since survives a resume. */
static bool lock_root(struct cg_machine *machine) {
    if (!machine->since_boot.is_root_locked)
        machine->since_boot.is_root_locked = cg_lock_root();
    return machine->since_boot.is_root_locked;
}

int cg_setup(const struct cg_guest *guest, size_t count, char **words) {
    char input[CG_SETUP_INPUT_BYTES_MAX] = "";
    int64_t began_ms = cg_now_ms();
    struct cg_setup_request request;
    struct cg_machine machine;

    read_line(input, sizeof input, began_ms + INPUT_MS);
    if (!cg_setup_request_parse(count, words, input, &request)) {
        fputs("cocoon-guest: usage: setup name=NAME vm=ID [time=SECONDS] [nic=MAC,[ADDRESS/PREFIX],[GATEWAY]]...\n",
              stderr);
        return CG_EXIT_USAGE;
    }
    int lock CG_AUTO_CLOSE = cg_machine_lock(guest, &machine);

    if (lock < 0) {
        cg_fail("setup: read the record that init makes in a guest");
        return 1;
    }
    /* A call that a snapshot has captured must not turn the clone back into its source. */
    if (began_ms < machine.since_boot.setup_began_ms && !cg_equal(request.vm, machine.since_boot.vm)) {
        fputs("cocoon-guest: setup: superseded by a later call\n", stderr);
        return 1;
    }
    machine.since_boot.setup_began_ms = began_ms;
    cg_thaw(guest);
    int failed = cg_clock_advance(&request.time) ? 0 : CLOCK;

    failed |= set_identity(guest, &request, &machine);
    failed |= set_network(&request, &machine);
    failed |= cg_etc_set_hosts(guest, &machine) ? 0 : IDENTITY;
    failed |= !request.locks_root || lock_root(&machine) ? 0 : PASSWORD;
    /* The DHCP process reads the record once the lock is free, even if this one is killed right after saving it. */
    eventfd_write(guest->wake_dhcp, 1);
    failed |= cg_machine_save(guest, &machine) ? 0 : IDENTITY;
    return failed ? FAILED | failed : 0;
}
