#include "runtime/host_namespaces.h"

#include <errno.h>
#include <fcntl.h>
#include <sched.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "meta/guest_slice.h"

/* Mount comes last: the paths of the cgroups are the host's. */
static const struct {
    const char *name;
    int flag;
} namespaces[] = {
    {"cgroup", CLONE_NEWCGROUP}, {"ipc", CLONE_NEWIPC}, {"uts", CLONE_NEWUTS},
    {"net", CLONE_NEWNET},       {"mnt", CLONE_NEWNS},
};

struct vk_host_namespaces {
    int fds[CC_ARRAY_LENGTH(namespaces)];
    /* A slice whose controllers are handed to its VMs takes no process of its own: children go into a leaf of it. */
    char *slice, *leaf, *procs;
    char *root; /* of the host, as the container reaches it */
    char **environment;
};

/* "NAME=/path" of a file or directory in the container. */
static bool names_our_file(const char *variable) {
    static const char *const names[] = {"DOCKER_CONFIG", "REGISTRY_AUTH_FILE", "GOOGLE_APPLICATION_CREDENTIALS",
                                        "SSL_CERT_FILE"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        size_t length = strlen(names[i]);
        if (strncmp(variable, names[i], length) == 0 && strncmp(variable + length, "=/", 2) == 0)
            return true;
    }
    return false;
}

/* The pod has hostPID, so the host's /proc leads to our root. */
static char **make_environment(void) {
    size_t count = 0;

    while (environ[count])
        count++;
    char **copy = cc_xcalloc(count + 1, sizeof *copy);
    for (size_t i = 0; i < count; i++) {
        int name = (int)strcspn(environ[i], "=");
        copy[i] = names_our_file(environ[i])
                      ? cc_xasprintf("%.*s=/proc/%d/root%s", name, environ[i], (int)getpid(), environ[i] + name + 1)
                      : cc_xstrdup(environ[i]);
    }
    return copy;
}

static const char *directory_of(const struct vk_host_namespaces_options *options) {
    return cc_text_or(options->namespaces_directory, "/proc/1/ns");
}

char *vk_host_path(const struct vk_host_namespaces_options *options, const char *path) {
    return cc_xasprintf("%s/../root%s", directory_of(options), path);
}

static void set_leaf(struct vk_host_namespaces *host, const char *name) {
    free(host->leaf);
    free(host->procs);
    host->leaf = cc_xasprintf("%s/%s", host->slice, name);
    host->procs = cc_xasprintf("%s/cgroup.procs", host->leaf);
}

int vk_host_namespaces_open(const struct vk_host_namespaces_options *options, struct vk_host_namespaces **ret,
                            struct cc_err *err) {
    const char *directory = directory_of(options);
    struct vk_host_namespaces *host = CC_NEW(struct vk_host_namespaces);

    for (size_t i = 0; i < CC_ARRAY_LENGTH(namespaces); i++)
        host->fds[i] = -1;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(namespaces); i++) {
        char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", directory, namespaces[i].name);

        host->fds[i] = open(path, O_RDONLY | O_CLOEXEC);
        if (host->fds[i] < 0) {
            int rc = cc_err_errno(err, errno, "VK_HOST_NAMESPACES: open %s", path);
            vk_host_namespaces_close(host);
            return rc;
        }
    }
    host->slice = cc_xasprintf("%s/%s", cc_text_or(options->cgroup_root, "/sys/fs/cgroup"),
                               cc_text_or(options->cgroup_parent, "cocoon.slice"));
    set_leaf(host, CC_SLICE_CLI_SCOPE);
    host->root = vk_host_path(options, "");
    host->environment = make_environment();
    *ret = host;
    return 0;
}

void vk_host_namespaces_close(struct vk_host_namespaces *host) {
    if (!host)
        return;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(namespaces); i++)
        cc_fd_close(host->fds[i]);
    free(host->slice);
    free(host->leaf);
    free(host->procs);
    free(host->root);
    for (char **variable = host->environment; variable && *variable; variable++)
        free(*variable);
    free(host->environment);
    free(host);
}

const char *const *vk_host_namespaces_environment(const struct vk_host_namespaces *host) {
    return (const char *const *)host->environment;
}

static int make_directory(int root, const char *path) {
    return mkdirat(root, path + 1, 0755) == 0 || errno == EEXIST ? 0 : -1;
}

static int set(int root, const char *cgroup, const char *name, const char *value, struct cc_err *err) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", cgroup, name);
    int fd cc_cleanup(cc_fd_close_p) = openat(root, path + 1, O_WRONLY | O_CLOEXEC);

    return fd >= 0 && dprintf(fd, "%s", value) > 0 ? 0 : cc_err_errno(err, errno, "write %s to %s", value, path);
}

int vk_host_namespaces_use_leaf(struct vk_host_namespaces *host, const char *name, int64_t memory_bytes,
                                struct cc_err *err) {
    char *limit cc_cleanup(cc_free_p) = cc_xasprintf("%lld", (long long)memory_bytes);
    int root cc_cleanup(cc_fd_close_p) = open(host->root, O_PATH | O_CLOEXEC);

    set_leaf(host, name);
    if (root < 0 || make_directory(root, host->slice) != 0 || make_directory(root, host->leaf) != 0)
        return cc_err_errno(err, errno, "create %s", host->leaf);
    int rc = set(root, host->slice, "../cgroup.subtree_control", "+memory", err);

    if (rc == 0)
        rc = set(root, host->slice, "cgroup.subtree_control", "+memory", err);
    return rc != 0 ? rc : set(root, host->leaf, "memory.max", limit, err);
}

/* The descriptor of the root is left to the exec. */
static int join_leaf(const struct vk_host_namespaces *host, const char *root_path) {
    int root = open(root_path, O_PATH | O_CLOEXEC);
    if (root < 0 || make_directory(root, host->slice) != 0 || make_directory(root, host->leaf) != 0)
        return -1;
    int fd = openat(root, host->procs + 1, O_WRONLY | O_CLOEXEC);
    if (fd < 0)
        return -1;
    ssize_t written = write(fd, "0", 1); /* the writer itself */
    int reason = errno;
    close(fd);
    errno = reason;
    return written == 1 ? 0 : -1;
}

int vk_host_namespaces_enter(void *ctx) {
    const struct vk_host_namespaces *host = ctx;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(namespaces); i++)
        if (setns(host->fds[i], namespaces[i].flag) != 0)
            return -1;
    return join_leaf(host, "/");
}

int vk_host_cgroup_enter(const struct vk_host_namespaces *host) {
    return setns(host->fds[0], CLONE_NEWCGROUP) != 0 ? -1 : join_leaf(host, host->root);
}
