#include "process/leader.h"

#include <signal.h>
#include <string.h>
#include <sys/syscall.h>

#include "process/proc.h"
#include "system/io.h"

#define RECORD "leader"
/* At SIGTERM, systemd only executes itself again. */
#define SYSTEMD_HALT (SIGRTMIN + 3)

struct cg_leader cg_leader_load(const struct cg_guest *guest) {
    struct cg_leader leader;

    cg_read_record(guest->state, RECORD, &leader, sizeof leader);
    return leader;
}

/* A removal needs no memory, so the record of a process that has exited never stays. */
bool cg_leader_save(const struct cg_guest *guest, struct cg_leader leader) {
    if (leader.pid > 0)
        return cg_replace_file(guest->state, RECORD, &leader, sizeof leader) || cg_fail("record the command's process");
    unlinkat(guest->state, RECORD, 0);
    return true;
}

static bool is_in_sigwait(pid_t pid) {
    char *call CG_AUTO_FREE = cg_proc_read(pid, "syscall", NULL);

    return cg_proc_number(call, "", 10) == SYS_rt_sigtimedwait;
}

static bool catches_or_blocks(pid_t pid, int number) {
    char *status CG_AUTO_FREE = cg_proc_read(pid, "status", NULL);
    uint64_t mask = cg_proc_number(status, "\nSigCgt:", 16) | cg_proc_number(status, "\nSigBlk:", 16);

    return !status || (mask >> (number - 1) & 1);
}

/* During sigwait the awaited signals show as unblocked. A process may enter or leave that call between two reads. */
static bool handles(pid_t pid, int number) {
    for (int attempt = 0; attempt < 3; attempt++) {
        if (catches_or_blocks(pid, number) || is_in_sigwait(pid))
            return true;
        cg_pause_ms(1);
    }
    return false;
}

int cg_leader_stop_signal(const struct cg_guest *guest, struct cg_leader leader) {
    char *executable CG_AUTO_FREE = cg_proc_executable(leader.pid);
    int wanted = guest->image.stop_signal;

    if (leader.is_init && (!wanted || wanted == SIGTERM) && cg_equal(basename(executable), "systemd"))
        wanted = SYSTEMD_HALT;
    if (wanted == SIGKILL || (wanted && handles(leader.pid, wanted)))
        return wanted;
    return !leader.is_init || handles(leader.pid, SIGTERM) ? SIGTERM : SIGKILL;
}

void cg_leader_signal(struct cg_leader leader, int number) {
    if (leader.pid > 0)
        kill(leader.is_init ? leader.pid : -leader.pid, number);
}
