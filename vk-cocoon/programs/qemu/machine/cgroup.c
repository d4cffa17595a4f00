#include "machine/cgroup.h"

#include <errno.h>
#include <fcntl.h>
#include <stdarg.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/file.h"
#include "base/json.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/sockets.h"
#include "host/util.h"
#include "meta/guest_slice.h"

#define CPU_IN_LIST "(^| )cpu( |$)"
#define MEMORY_IN_LIST "(^| )memory( |$)"
#define PERIOD_DEFAULT_US 100000
#define PERIOD_MAX_US 1000000
#define TIME_MIN_US 1000
#define CREATE_ATTEMPTS 5

struct paths {
    char top[PATH_BYTES]; /* holds the parent, and is never created */
    char parent[PATH_BYTES], own[PATH_BYTES];
};

static struct paths paths_of(const char *id) {
    struct paths paths;
    path_of(paths.parent, "/sys/fs/cgroup/%s", env_or("COCOON_CGROUP_PARENT", "cocoon.slice"));
    path_of(paths.top, "%.*s", (int)(strrchr(paths.parent, '/') - paths.parent), paths.parent);
    path_of(paths.own, "%s/vm-%s.scope", paths.parent, id);
    return paths;
}

static int open_setting(const char *cgroup, const char *name, int flags) {
    char path[PATH_BYTES];
    path_of(path, "%s/%s", cgroup, name);
    return open(path, flags | O_CLOEXEC);
}

static bool has(const char *cgroup, const char *name, const char *pattern) {
    char line[256];
    int fd cc_cleanup(cc_fd_close_p) = open_setting(cgroup, name, O_RDONLY);
    return fd >= 0 && read_line(fd, line, sizeof line) && matches(pattern, line);
}

CC_PRINTF(3, 4) static bool set(const char *cgroup, const char *name, const char *format, ...) {
    int fd cc_cleanup(cc_fd_close_p) = open_setting(cgroup, name, O_WRONLY);
    va_list arguments;
    va_start(arguments, format);
    bool is_set = fd >= 0 && vdprintf(fd, format, arguments) > 0;
    va_end(arguments);
    return is_set;
}

/* A cgroup with processes, such as a container's, cannot pass a controller on. The machine's root can; it has no type.
 */
static bool offers(const char *pattern) {
    struct paths paths = paths_of("");
    return access(paths.top, W_OK) == 0 && has(paths.top, "cgroup.controllers", pattern) &&
           !(has(paths.top, "cgroup.type", ".") && has(paths.top, "cgroup.procs", "."));
}

bool cgroup_can_limit_cpu(void) {
    return offers(CPU_IN_LIST);
}

static void set_if_given(json_t *config, const char *key, int64_t value) {
    if (value > 0)
        cc_json_set_int(config, key, value);
}

void cgroup_take_flags(json_t *config, struct arguments *arguments) {
    set_if_given(config, "cpu_weight", take_number(arguments, "--cpu-weight", 1, CC_CGROUP_WEIGHT_MAX, 0));
    set_if_given(config, "cpu_quota_us", take_number(arguments, "--cpu-quota-us", TIME_MIN_US, INT32_MAX, 0));
    set_if_given(config, "cpu_period_us", take_number(arguments, "--cpu-period-us", TIME_MIN_US, PERIOD_MAX_US, 0));
}

/* The end of another VM may remove the parent between the two steps. */
static bool create(const struct paths *paths) {
    for (int attempt = 0; attempt < CREATE_ATTEMPTS; attempt++)
        if ((mkdir(paths->parent, 0755) == 0 || errno == EEXIST) && (mkdir(paths->own, 0755) == 0 || errno == EEXIST))
            return true;
    return false;
}

static bool enable(const struct paths *paths, const char *controller) {
    return set(paths->top, "cgroup.subtree_control", "+%s", controller) &&
           set(paths->parent, "cgroup.subtree_control", "+%s", controller);
}

static bool limit_cpu(const struct paths *paths, const json_t *config) {
    long long weight = cc_json_int(config, "cpu_weight", CC_CGROUP_WEIGHT_DEFAULT),
              quota = cc_json_int(config, "cpu_quota_us", 0),
              period = cc_json_int(config, "cpu_period_us", PERIOD_DEFAULT_US);
    return enable(paths, "cpu") && set(paths->own, "cpu.weight", "%lld", weight) &&
           (quota == 0 || set(paths->own, "cpu.max", "%lld %lld", quota, period));
}

/* cgroup_enter repeats these steps, and reports a failure. */
void cgroup_charge_caller(const json_t *vm) {
    struct paths paths = paths_of(cc_json_text(vm, "id"));
    if (offers(MEMORY_IN_LIST) && create(&paths) && enable(&paths, "memory"))
        set(paths.own, "cgroup.procs", "0");
}

static void warn(const json_t *vm, const struct paths *paths, const char *missing) {
    fprintf(stderr, "warning: vm %s has no %s: set up %s: %m\n", vm_name(vm), missing, paths->own);
}

void cgroup_enter(const json_t *vm, pid_t pid) {
    struct paths paths = paths_of(cc_json_text(vm, "id"));
    bool has_cpu = offers(CPU_IN_LIST), has_memory = offers(MEMORY_IN_LIST);
    if (!has_cpu && !has_memory)
        return;
    if (!create(&paths) || !set(paths.own, "cgroup.procs", "%d", pid)) {
        warn(vm, &paths, "CPU limit or memory accounting");
        cgroup_remove(vm); /* vk-cocoon would read an empty one as an idle guest */
        return;
    }
    if (has_cpu && !limit_cpu(&paths, cc_json_member(vm, "config")))
        warn(vm, &paths, "CPU limit");
    if (has_memory && !enable(&paths, "memory"))
        warn(vm, &paths, "memory accounting");
    if (!cc_guest_slice_update_weight(paths.parent))
        warn(vm, &paths, "CPU share beside the host's pods");
}

void cgroup_remove(const json_t *vm) {
    struct paths paths = paths_of(cc_json_text(vm, "id"));
    if (rmdir(paths.own) == 0)
        rmdir(paths.parent);
    cc_guest_slice_update_weight(paths.parent);
}
