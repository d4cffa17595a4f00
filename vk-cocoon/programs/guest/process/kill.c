#include "process/kill.h"

#include <dirent.h>
#include <limits.h>
#include <signal.h>
#include <string.h>

#include "process/cgroup.h"
#include "process/proc.h"
#include "system/io.h"

#define KILL_MS 1000

static bool is_alive(pid_t pid) {
    char *status CG_AUTO_FREE = cg_proc_read(pid, "status", NULL);

    return status && !strstr(status, "\nState:\tZ");
}

static bool has_variable(pid_t pid, const char *variable) {
    size_t bytes = 0;
    char *variables CG_AUTO_FREE = cg_proc_read(pid, "environ", &bytes);

    return variables && memmem(variables, bytes, variable, strlen(variable) + 1);
}

/* Returns whether it found any. session 0 = none. */
static bool kill_members(pid_t session, const char *variable) {
    DIR *processes = opendir("/proc");
    bool has_found = false;
    uint64_t number;

    if (!processes)
        return false;
    for (struct dirent *entry; (entry = readdir(processes));) {
        if (!cg_parse_number(entry->d_name, INT_MAX, &number) || number <= 1)
            continue;
        pid_t pid = (pid_t)number;

        if (session && getsid(pid) == session ? is_alive(pid) : has_variable(pid, variable)) {
            kill(-pid, SIGKILL);
            has_found |= kill(pid, SIGKILL) == 0;
        }
    }
    closedir(processes);
    return has_found;
}

/* Once its leader has exited, a command's cgroup may be empty and so belong to another command. */
static void kill_cgroup(const struct cg_guest *guest, pid_t leader) {
    char *line CG_AUTO_FREE = is_alive(leader) ? cg_proc_read(leader, "cgroup", NULL) : NULL;
    char *name = line ? cg_after(line, "0::/" CG_CGROUPS_NAME "/") : NULL;

    if (name)
        cg_cgroup_kill(guest, cg_field(&name, "/\n"));
}

void cg_kill_tree(const struct cg_guest *guest, const struct cg_child *child, const char *run_id) {
    char *variable CG_AUTO_FREE = cg_format(CG_RUN_ID "=%s", run_id);
    int64_t deadline_ms = cg_now_ms() + KILL_MS;
    pid_t leader = child->fd >= 0 ? child->pid : 0;

    if (leader) {
        kill_cgroup(guest, leader);
        kill(-leader, SIGKILL);
    }
    while (kill_members(leader, variable) && cg_now_ms() < deadline_ms)
        cg_pause_ms(1);
}
