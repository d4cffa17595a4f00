#include "credentials/proxy_process.h"

#include <errno.h>
#include <fcntl.h>
#include <grp.h>
#include <netinet/in.h>
#include <signal.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/io.h"
#include "aio/process.h"
#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/text.h"
#include "firewall/proxied.h"
#include "http/trust.h"
#include "meta/guest_slice.h"
#include "obs/log.h"

__asm__(".pushsection .rodata\n"
        ".globl vk_proxy_configuration\n"
        "vk_proxy_configuration:\n"
        ".incbin \"vk-cocoon/credentials/haproxy.cfg\"\n"
        ".byte 0\n"
        ".popsection");
extern const char vk_proxy_configuration[];

#define CONNECTIONS_MAX 4096
#define HEAP_BYTES_MAX ((rlim_t)640 << 20)     /* enough for full buffers at the limits below */
#define MEMORY_BYTES_MAX ((int64_t)1536 << 20) /* of its cgroup, which also counts the sockets' buffers */
#define DESCRIPTORS_SPARE 256
#define DESCRIPTORS_PER_CONNECTION 4
#define HANDOVER_QUEUE_BYTES (8 << 20) /* each connection that waits for the second frontend takes about 1 KiB */
#define RESPONSE_BYTES 4096

/* What the child inherits, after one empty file for each table. */
enum { CONFIGURATION = VK_PROXY_TABLES, ROOTS, BAD_REQUEST, LISTENER, ADMIN, INNER_CLIENT, INNER_SERVER, INHERITED };
static const char *const variables[INHERITED] = {"CERTIFICATES", "CREDENTIALS",   "NAMES",        "SUFFIXES",
                                                 "TICKETS",      "CONFIGURATION", "ROOTS",        "BAD_REQUEST",
                                                 "LISTENER",     "ADMIN",         "INNER_CLIENT", "INNER_SERVER"};

static const char bad_request[] =
    "HTTP/1.1 400 Bad Request\r\nConnection: close\r\nContent-Type: text/plain\r\n\r\n"
    "The credential proxy on this guest's host cannot accept this request. Percent-encode spaces and non-ASCII "
    "characters in the URL, send only its path and query, and send one Host header and at most 19 KB of headers.\n";

/* The limits in haproxy.cfg, in sixteenths of all connections. */
static const struct {
    const char *variable;
    int sixteenths;
} limits[] = {{"SESSIONS", 32}, {"CONNECTIONS", 16}, {"UNRESERVED", 12}, {"TLS_CONNECTIONS", 6}, {"TLS_UNRESERVED", 4}};

struct vk_proxy_process {
    struct vk_proxy_options options;
    struct cc_arena arena;
    const char *names[INHERITED]; /* a file's path or a socket's number, for the child */
    struct cc_process *child;
    struct cc_fiber *watcher;
    int admin_fd;
    bool has_ended;
};
struct launch {
    int fds[INHERITED];
    pid_t parent;
    rlim_t descriptors;
    struct vk_host_namespaces *host; /* NULL = it stays in our cgroup */
};

char *vk_proxy_find_program(void) {
    char *directories cc_cleanup(cc_free_p) = cc_xasprintf("%s:/usr/sbin", cc_text_or(getenv("PATH"), ""));

    for (char *rest = directories; rest;) {
        char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/haproxy", strsep(&rest, ":"));

        if (*path == '/' && access(path, X_OK) == 0)
            return cc_take(path);
    }
    return NULL;
}

/* --- what it inherits --------------------------------------------------------------------------------------------- */

static int open_file(const char *text, int *ret, struct cc_err *err) {
    size_t length = strlen(text);

    *ret = memfd_create("haproxy", MFD_CLOEXEC);
    return *ret >= 0 && write(*ret, text, length) == (ssize_t)length ? 0 : cc_err_errno(err, errno, "memfd_create");
}

static int open_roots(void *ret, struct cc_err *err) {
    struct cc_trust trust cc_cleanup(cc_trust_done) = {0};
    struct cc_buf file cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&file, CC_TRUST_BYTES_MAX);
    cc_trust_load(&trust, NULL, NULL);
    if (!trust.file && !trust.pem)
        return cc_err_set(err, CC_NOT_FOUND, "there are no root certificates; install the package ca-certificates");
    int rc = trust.file ? cc_file_read(trust.file, &file, err) : 0;

    return rc != 0 ? rc : open_file(trust.file ? file.data : trust.pem, ret, err);
}

static void put_replaced(struct cc_buf *text, const char *line, const char *placeholder, const char *value) {
    for (const char *at; (at = strstr(line, placeholder)); line = at + strlen(placeholder))
        cc_buf_printf(text, "%.*s%s", (int)(at - line), line, value);
    cc_buf_printf(text, "%s\n", line);
}

/* HAProxy has no loops, so a line with a placeholder is repeated for each of its values. */
static void expand_configuration(const struct cc_strlist *headers, struct cc_buf *text) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (char *rest = cc_arena_strdup(&arena, vk_proxy_configuration); rest;) {
        const char *line = strsep(&rest, "\n");

        if (strstr(line, "@HEADER@")) {
            for (size_t i = 0; i < headers->count; i++)
                put_replaced(text, line, "@HEADER@", headers->items[i]);
        } else if (strstr(line, "@INDEX@")) {
            for (int i = 1; i <= CC_CREDENTIAL_PATHS_MAX; i++)
                put_replaced(text, line, "@INDEX@", cc_arena_printf(&arena, "%d", i));
        } else {
            cc_buf_printf(text, "%s\n", line);
        }
    }
}

static int open_files(const struct cc_strlist *headers, int *fds, struct cc_err *err) {
    struct cc_buf text cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&text, INT_MAX);
    expand_configuration(headers, &text);
    for (int i = 0; i <= CONFIGURATION; i++) {
        if (open_file(i == CONFIGURATION ? text.data : "", &fds[i], err) != 0)
            return err->code;
    }
    if (open_file(bad_request, &fds[BAD_REQUEST], err) != 0)
        return err->code;
    return cc_work(open_roots, &fds[ROOTS], err);
}

static int open_pair(int *ret_first, int *ret_second, struct cc_err *err) {
    int ends[2];

    if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0, ends) != 0)
        return cc_err_errno(err, errno, "socketpair");
    *ret_first = ends[0];
    *ret_second = ends[1];
    return 0;
}

static int open_sockets(int *fds, int *ret_admin, struct cc_err *err) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(VK_PROXY_PORT)};
    int on = 1, queue_bytes = HANDOVER_QUEUE_BYTES;

    fds[LISTENER] = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    if (fds[LISTENER] < 0 || setsockopt(fds[LISTENER], SOL_SOCKET, SO_REUSEADDR, &on, sizeof on) != 0 ||
        bind(fds[LISTENER], (struct sockaddr *)&address, sizeof address) != 0 || listen(fds[LISTENER], SOMAXCONN) != 0)
        return cc_err_errno(err, errno, "listen on TCP port %d", VK_PROXY_PORT);
    if (open_pair(ret_admin, &fds[ADMIN], err) != 0 || open_pair(&fds[INNER_CLIENT], &fds[INNER_SERVER], err) != 0)
        return err->code;
    if (setsockopt(fds[INNER_CLIENT], SOL_SOCKET, SO_SNDBUFFORCE, &queue_bytes, sizeof queue_bytes) != 0)
        cc_ignore(setsockopt(fds[INNER_CLIENT], SOL_SOCKET, SO_SNDBUF, &queue_bytes, sizeof queue_bytes),
                  "the default holds a few hundred connections");
    return 0;
}

static void launch_done(struct launch *launch) {
    for (int i = 0; i < INHERITED; i++)
        cc_fd_close(launch->fds[i]);
    vk_host_namespaces_close(launch->host);
}

/* --- the child ---------------------------------------------------------------------------------------------------- */

/* True also where the kernel lacks the feature. */
static bool write_setting(const char *path, const char *value) {
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_WRONLY | O_CLOEXEC);

    return fd < 0 ? errno == ENOENT : write(fd, value, strlen(value)) > 0;
}

/* A core dump handler may ignore RLIMIT_CORE, so the filter also leaves all memory out. A change of user clears the
 * parent-death signal, which is why HAProxy does not make that change itself. */
static int confine(void *ctx) {
    const struct launch *launch = ctx;

    for (int i = 0; i < INHERITED; i++) {
        if (fcntl(launch->fds[i], F_SETFD, 0) != 0)
            return -1;
    }
    if (launch->host && vk_host_cgroup_enter(launch->host) != 0)
        return -1;
    return setsid() < 0 || chdir("/") != 0 || !write_setting("/proc/self/coredump_filter", "0") ||
           !write_setting("/proc/self/oom_score_adj", "1000") || setrlimit(RLIMIT_CORE, &(struct rlimit){0, 0}) != 0 ||
           setrlimit(RLIMIT_NOFILE, &(struct rlimit){launch->descriptors, launch->descriptors}) != 0 ||
           setrlimit(RLIMIT_DATA, &(struct rlimit){HEAP_BYTES_MAX, HEAP_BYTES_MAX}) != 0 || setgroups(0, NULL) != 0 ||
           setgid(VK_PROXY_UID) != 0 || setuid(VK_PROXY_UID) != 0 || prctl(PR_SET_NO_NEW_PRIVS, 1L, 0L, 0L, 0L) != 0 ||
           prctl(PR_SET_PDEATHSIG, (long)SIGKILL) != 0 || getppid() != launch->parent;
}

/* The kernel kills this process first when memory is short, and with cgroup v2 it would then kill all processes of its
 * container, including the agent. */
static int prepare_cgroup(const struct vk_host_namespaces_options *namespaces, struct launch *launch,
                          struct cc_err *err) {
    struct cc_err cause = {0};
    int rc = namespaces ? vk_host_namespaces_open(namespaces, &launch->host, err) : 0;

    if (launch->host && vk_host_namespaces_use_leaf(launch->host, CC_SLICE_PROXY_SCOPE, MEMORY_BYTES_MAX, &cause) != 0)
        cc_log_warn("only the heap of the credential proxy has a memory limit", CC_KV("error", cause.msg));
    return rc;
}

static int spawn(struct vk_proxy_process *process, struct cc_err *err) {
    char *program cc_cleanup(cc_free_p) = vk_proxy_find_program();
    struct launch launch cc_cleanup(launch_done) = {.fds = {[0 ... INHERITED - 1] = -1}, .parent = getpid()};
    struct cc_arena *arena = &process->arena;
    const char *env[INHERITED + CC_ARRAY_LENGTH(limits) + 1] = {0};
    struct rlimit limit;

    if (!program)
        return cc_err_set(err, CC_NOT_FOUND, "the program is missing; install the package haproxy on the host");
    if (getrlimit(RLIMIT_NOFILE, &limit) != 0)
        return cc_err_errno(err, errno, "getrlimit");
    if (prepare_cgroup(process->options.namespaces, &launch, err) != 0 ||
        open_files(process->options.headers, launch.fds, err) != 0 ||
        open_sockets(launch.fds, &process->admin_fd, err) != 0)
        return err->code;
    launch.descriptors = MIN(limit.rlim_max, CONNECTIONS_MAX * DESCRIPTORS_PER_CONNECTION + DESCRIPTORS_SPARE);
    int connections = ((int)launch.descriptors - DESCRIPTORS_SPARE) / DESCRIPTORS_PER_CONNECTION;

    for (int i = 0; i < INHERITED; i++) {
        process->names[i] = cc_arena_printf(arena, "%s%d", i < LISTENER ? "/proc/self/fd/" : "", launch.fds[i]);
        env[i] = cc_arena_printf(arena, "%s=%s", variables[i], process->names[i]);
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(limits); i++)
        env[INHERITED + i] =
            cc_arena_printf(arena, "%s=%d", limits[i].variable, connections * limits[i].sixteenths / 16);
    struct cc_process_options options = {
        .argv = (const char *const[]){program, "-db", "-f", process->names[CONFIGURATION], NULL},
        .env = env,
        .error = CC_STDIO_PIPE,
        .before_exec = confine,
        .before_exec_ctx = &launch};

    return cc_process_start(&options, &process->child, err);
}

/* Its output is discarded: the report of a crash may show memory. */
static void watch(void *ctx) {
    struct vk_proxy_process *process = ctx;
    struct cc_exit result;
    char output[256];

    for (size_t count = 1; count > 0;) {
        if (cc_io_read(cc_process_error(process->child), output, sizeof output, &count, NULL) != 0)
            break;
    }
    if (cc_process_wait(process->child, &result, NULL) != 0)
        return;
    cc_log_warn("haproxy has ended", CC_KV("status", cc_arena_printf(&process->arena, "%d", result.status)),
                CC_KV("signal", cc_arena_printf(&process->arena, "%d", result.signal)));
    process->has_ended = true;
    process->options.on_exit(process->options.ctx);
}

/* It has no key yet, so its output may be quoted. */
static int await_start(struct vk_proxy_process *process, struct cc_err *err) {
    char output[RESPONSE_BYTES] = "";
    int rc = vk_proxy_process_call(process, "show cli level\n", "admin", err);

    if (rc == 0 || read(cc_process_error(process->child), output, sizeof output - 1) <= 0)
        return rc;
    const char *cause = cc_text_or(strstr(output, "[ALERT]"), output);

    return cc_err_set(err, CC_IO, "%.*s", (int)strcspn(cause, "\n"), cause);
}

int vk_proxy_process_start(const struct vk_proxy_options *options, struct vk_proxy_process **ret, struct cc_err *err) {
    struct vk_proxy_process *process = CC_NEW(struct vk_proxy_process);

    *process = (struct vk_proxy_process){.options = *options, .admin_fd = -1};
    if (spawn(process, err) != 0 || await_start(process, err) != 0) {
        vk_proxy_process_free(process);
        return cc_err_wrap(err, "start haproxy as user %d", VK_PROXY_UID);
    }
    process->watcher = cc_fiber_start(options->loop, "credential proxy", watch, process);
    *ret = process;
    return 0;
}

void vk_proxy_process_free(struct vk_proxy_process *process) {
    if (!process)
        return;
    cc_fiber_join_p(&process->watcher);
    cc_process_free(process->child);
    cc_fd_close(process->admin_fd);
    cc_arena_done(&process->arena);
    free(process);
}

bool vk_proxy_process_has_ended(const struct vk_proxy_process *process) {
    return process->has_ended;
}

const char *vk_proxy_process_table(const struct vk_proxy_process *process, enum vk_proxy_table table) {
    return process->names[table];
}

/* --- the admin socket --------------------------------------------------------------------------------------------- */

/* HAProxy treats a socket that it receives as one that it has accepted. */
static int connect_admin(const struct vk_proxy_process *process, int *ret, struct cc_err *err) {
    int theirs cc_cleanup(cc_fd_close_p) = -1;
    union {
        char bytes[CMSG_SPACE(sizeof(int))];
        struct cmsghdr header;
    } control = {{0}};
    struct msghdr message = {.msg_iov = &(struct iovec){&(char){0}, 1},
                             .msg_iovlen = 1,
                             .msg_control = &control,
                             .msg_controllen = sizeof control};

    if (open_pair(ret, &theirs, err) != 0)
        return err->code;
    control.header =
        (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof(int)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(control.bytes + CMSG_LEN(0), &theirs, sizeof theirs);
    return sendmsg(process->admin_fd, &message, MSG_NOSIGNAL) < 0 ? cc_err_errno(err, errno, "connect") : 0;
}

static int query(struct vk_proxy_process *process, const char *command, struct cc_buf *response, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = -1;
    char chunk[RESPONSE_BYTES];
    CC_DEADLINE_MS(VK_PROXY_COMMAND_MS);
    int rc = connect_admin(process, &fd, err);

    if (rc == 0)
        rc = cc_io_write_all(fd, command, strlen(command), err);
    for (size_t count = 1; rc == 0 && count > 0;) {
        rc = cc_io_read(fd, chunk, sizeof chunk, &count, err);
        if (rc == 0 && cc_buf_append(response, chunk, count) != 0)
            rc = cc_buf_check(response, "response", err);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "admin socket");
}

int vk_proxy_process_call(struct vk_proxy_process *process, const char *command, const char *expected,
                          struct cc_err *err) {
    struct cc_buf response cc_cleanup(cc_buf_done) = {0};

    cc_buf_init(&response, RESPONSE_BYTES);
    int rc = query(process, command, &response, err);

    if (rc != 0 || (expected ? cc_text_contains(response.data, expected) : cc_text_equal(response.data, "\n")))
        return rc;
    return cc_err_set(err, CC_PROTOCOL, "admin socket: %s",
                      response.len > 0 ? "the command was refused" : "no response");
}
