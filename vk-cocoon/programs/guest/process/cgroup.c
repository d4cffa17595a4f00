#include "process/cgroup.h"

#include <ftw.h>
#include <inttypes.h>
#include <string.h>
#include <sys/file.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/sysinfo.h>

#include "process/proc.h"
#include "system/io.h"

#define CONTROLLERS "+cpu +memory +pids"
/* Container engines and init systems use these, and we do not. */
#define OPTIONAL_CONTROLLERS "+cpuset +io"
#define OPEN_DIRECTORIES_MAX 16
/* A quarter of the kernel's own limit on threads. */
#define MEMORY_BYTES_PER_TASK ((uint64_t)512 << 10)
/* For the kernel and for other commands, in addition to a 64th of the memory. */
#define RESERVED_BYTES ((uint64_t)40 << 20)
#define EVENTS_BYTES_MAX 1024

static int open_cgroup(int parent, const char *name) {
    mkdirat(parent, name, 0755);
    return openat(parent, name, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
}

int cg_cgroups_create(const char *hierarchy) {
    int top CG_AUTO_CLOSE = open(hierarchy, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    int parent = cg_write_text(top, "cgroup.subtree_control", CONTROLLERS) ? open_cgroup(top, CG_CGROUPS_NAME) : -1;

    if (parent >= 0 && !cg_write_text(parent, "cgroup.subtree_control", CONTROLLERS))
        cg_close(&parent);
    if (parent >= 0 && cg_write_text(top, "cgroup.subtree_control", OPTIONAL_CONTROLLERS))
        cg_write_text(parent, "cgroup.subtree_control", OPTIONAL_CONTROLLERS);
    return parent;
}

static bool is_empty(int cgroup) {
    char *events CG_AUTO_FREE = cg_read_file(cgroup, "cgroup.events", EVENTS_BYTES_MAX, NULL);

    return !events || (strstr(events, "populated 0") && strstr(events, "frozen 0"));
}

/* Cgroups are reused, because a removed one stays in the kernel's memory for as long as the files that it cached. */
static int lock_unused(int parent) {
    for (unsigned number = 0;; number++) {
        char *name CG_AUTO_FREE = cg_format("%u", number);
        int cgroup = open_cgroup(parent, name);

        if (cgroup < 0 || (flock(cgroup, LOCK_EX | LOCK_NB) == 0 && is_empty(cgroup)))
            return cgroup;
        close(cgroup);
    }
}

static void set(int cgroup, const char *file, uint64_t value) {
    char *text CG_AUTO_FREE = cg_format("%" PRIu64, value);

    cg_write_text(cgroup, file, text);
}

int cg_cgroup_open(const struct cg_guest *guest, const char *name) {
    return name ? open_cgroup(guest->cgroups, name) : lock_unused(guest->cgroups);
}

bool cg_cgroup_enter(int cgroup) {
    struct sysinfo machine;

    if (cgroup < 0 || sysinfo(&machine) < 0)
        return false;
    uint64_t memory = (uint64_t)machine.totalram * machine.mem_unit;

    set(cgroup, "pids.max", memory / MEMORY_BYTES_PER_TASK);
    set(cgroup, "memory.max", memory - MIN(memory / 4, RESERVED_BYTES + memory / 64));
    return cg_write_text(cgroup, "cgroup.procs", "0");
}

uint64_t cg_cgroup_oom_kills(int cgroup) {
    char *counters CG_AUTO_FREE =
        cg_read_file(cgroup, cgroup < 0 ? "/proc/vmstat" : "memory.events", CG_PROC_BYTES_MAX, NULL);

    return cg_proc_number(counters, "\noom_kill ", 10);
}

static int remove_directory(const char *path, const struct stat *status, int type, struct FTW *position) {
    (void)status, (void)position;
    if (type == FTW_DP)
        rmdir(path);
    return 0;
}

void cg_cgroup_remove(const struct cg_guest *guest, const char *name) {
    char *path CG_AUTO_FREE = cg_format("/proc/self/fd/%d/%s", guest->cgroups, name);

    nftw(path, remove_directory, OPEN_DIRECTORIES_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT);
}

void cg_cgroup_kill(const struct cg_guest *guest, const char *name) {
    char *path CG_AUTO_FREE = cg_format("%s/cgroup.kill", name);

    cg_write_text(guest->cgroups, path, "1");
}
