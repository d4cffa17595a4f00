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

#define CPU_IN_LIST "(^| )cpu( |$)"
#define WEIGHT_DEFAULT 100
#define WEIGHT_MAX 10000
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
bool cgroup_is_available(void) {
    struct paths paths = paths_of("");
    return access(paths.top, W_OK) == 0 && has(paths.top, "cgroup.controllers", CPU_IN_LIST) &&
           !(has(paths.top, "cgroup.type", ".") && has(paths.top, "cgroup.procs", "."));
}

static void set_if_given(json_t *config, const char *key, int64_t value) {
    if (value > 0)
        cc_json_set_int(config, key, value);
}

void cgroup_take_flags(json_t *config, struct arguments *arguments) {
    set_if_given(config, "cpu_weight", take_number(arguments, "--cpu-weight", 1, WEIGHT_MAX, 0));
    set_if_given(config, "cpu_quota_us", take_number(arguments, "--cpu-quota-us", TIME_MIN_US, INT32_MAX, 0));
    set_if_given(config, "cpu_period_us", take_number(arguments, "--cpu-period-us", TIME_MIN_US, PERIOD_MAX_US, 0));
}

/* The end of another VM may remove the parent between the two steps. */
static bool create(const struct paths *paths) {
    for (int attempt = 0; attempt < CREATE_ATTEMPTS; attempt++)
        if ((mkdir(paths->parent, 0755) == 0 || errno == EEXIST) && (mkdir(paths->own, 0755) == 0 || errno == EEXIST))
            return set(paths->top, "cgroup.subtree_control", "+cpu") &&
                   set(paths->parent, "cgroup.subtree_control", "+cpu");
    return false;
}

void cgroup_enter(const json_t *vm, pid_t pid) {
    const json_t *config = cc_json_member(vm, "config");
    struct paths paths = paths_of(cc_json_text(vm, "id"));
    long long weight = cc_json_int(config, "cpu_weight", WEIGHT_DEFAULT),
              quota = cc_json_int(config, "cpu_quota_us", 0),
              period = cc_json_int(config, "cpu_period_us", PERIOD_DEFAULT_US);
    if (!cgroup_is_available())
        return;
    if (create(&paths) && set(paths.own, "cgroup.procs", "%d", pid) && set(paths.own, "cpu.weight", "%lld", weight) &&
        (quota == 0 || set(paths.own, "cpu.max", "%lld %lld", quota, period)))
        return;
    fprintf(stderr, "warning: vm %s has no CPU limit: set up %s: %m\n", vm_name(vm), paths.own);
    cgroup_remove(vm); /* vk-cocoon would read an empty one as an idle guest */
}

void cgroup_remove(const json_t *vm) {
    struct paths paths = paths_of(cc_json_text(vm, "id"));
    if (rmdir(paths.own) == 0)
        rmdir(paths.parent);
}
