#include "meta/guest_slice.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

#define WRITES_MAX 8

/* The number after `label` on the first line of a cgroup's file; 0 if there is none. */
static int32_t read_number(const char *slice, const char *child, const char *name, const char *label) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s/%s", slice, child, name);
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_RDONLY | O_CLOEXEC);
    char text[32] = "";
    int32_t number = 0;

    if (fd < 0 || read(fd, text, sizeof text - 1) <= 0 || !cc_text_starts_with(text, label))
        return 0;
    text[strcspn(text, "\n")] = '\0';
    return cc_parse_int32(text + strlen(label), 0, CC_CGROUP_WEIGHT_MAX, &number) ? number : 0;
}

/* Returns the weight that the slice should have, or 0 if it is missing or has a child of another program. */
static int32_t wanted_weight(const char *slice) {
    DIR *children = opendir(slice);
    bool is_shared = false;
    int32_t sum = 0;

    if (!children)
        return 0;
    for (const struct dirent *child; !is_shared && (child = readdir(children));) {
        const char *name = child->d_name;

        if (child->d_type != DT_DIR || *name == '.' || cc_text_equal(name, CC_SLICE_CLI_SCOPE) ||
            cc_text_equal(name, CC_SLICE_PROXY_SCOPE))
            continue;
        is_shared = fnmatch("vm-*.scope", name, 0) != 0;
        if (read_number(slice, name, "cgroup.events", "populated "))
            sum += read_number(slice, name, "cpu.weight", "");
        sum = MIN(sum, CC_CGROUP_WEIGHT_MAX);
    }
    closedir(children);
    return is_shared ? 0 : MAX(sum, CC_CGROUP_WEIGHT_DEFAULT);
}

/* A write may replace a newer sum of another process, so each write is followed by a new comparison. */
bool cc_guest_slice_update_weight(const char *slice) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/cpu.weight", slice);

    for (int writes = 0; writes < WRITES_MAX; writes++) {
        int32_t wanted = wanted_weight(slice), current = read_number(slice, ".", "cpu.weight", "");

        if (wanted == 0 || current == 0 || wanted == current)
            break;
        int fd cc_cleanup(cc_fd_close_p) = open(path, O_WRONLY | O_TRUNC | O_CLOEXEC);

        if (fd < 0 || dprintf(fd, "%d\n", wanted) < 0)
            return errno == ENOENT || errno == ENODEV; /* the slice has gone with its last guest */
    }
    return true;
}
