/* The standby shares the forwarder's sockets, and sleeps until a pipe from the agent closes. Before each change of
 * the rules, the agent writes every guest's rights to a memory file. The standby serves from that file, and adds
 * resolved addresses to the guests' sets.
 *
 * The next agent gets the sockets over the abstract Unix socket `cocoon-dns-PORT`, whose ends accept only their own
 * user. It dismisses the standby once it knows all guests, and then starts its own. A standby also exits when its
 * guests' ports or that chain are gone. */
#include "dns/standby.h"

#include <fcntl.h>
#include <limits.h>
#include <netinet/in.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "aio/process.h"
#include "aio/signal.h"
#include "base/alloc.h"
#include "base/text.h"
#include "dns/forwarder.h"
#include "dns/table.h"
#include "obs/log.h"

#define IN_USE_CHECK_MS 1000
#define START_MS 10000
#define EXIT_USAGE 2

/* The descriptors that the process inherits. Its arguments are their numbers, in this order. Its standard input is a
 * pipe from the agent, which the kernel closes however the agent ends. */
enum { UDP, TCP, HANDOVER, TABLE, INHERITED };

/* --- the agent ---------------------------------------------------------------------------------------------------- */

struct vk_dns_standby {
    struct vk_dns_standby_options options;
    struct cc_fiber *keeper;
};
struct launch {
    int fds[INHERITED];
    struct vk_host_namespaces *host; /* NULL = it stays in our cgroup */
};

/* A container's runtime kills what is left in the container's cgroup. */
static int leave_agent(void *ctx) {
    const struct launch *launch = ctx;

    for (int i = 0; i < INHERITED; i++) {
        if (fcntl(launch->fds[i], F_SETFD, 0) != 0)
            return -1;
    }
    return (launch->host && vk_host_cgroup_enter(launch->host) != 0) || setsid() < 0 || chdir("/") != 0;
}

/* A cancellation would kill the new process, so it waits until the start has ended. */
CC_YIELDS static int spawn(const struct vk_dns_standby_options *options, struct cc_process **ret, struct cc_err *err) {
    CC_SHIELD_MS(START_MS);
    struct launch launch = {
        .fds = {options->sockets.udp, options->sockets.tcp, options->sockets.handover, options->table}};
    const char *argv[INHERITED + 3] = {"/proc/self/exe", VK_DNS_STANDBY_ARGUMENT};
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_process_options process = {
        .argv = argv, .in = CC_STDIO_PIPE, .before_exec = leave_agent, .before_exec_ctx = &launch};
    int rc = options->namespaces ? vk_host_namespaces_open(options->namespaces, &launch.host, err) : 0;

    for (int i = 0; i < INHERITED; i++)
        argv[i + 2] = cc_arena_printf(&arena, "%d", launch.fds[i]);
    if (rc == 0)
        rc = cc_process_start(&process, ret, err);
    vk_host_namespaces_close(launch.host);
    return rc;
}

CC_YIELDS static void keep(void *arg) {
    const struct vk_dns_standby *standby = arg;

    do {
        struct cc_process *process = NULL;
        struct cc_exit result;
        struct cc_err err = {0};
        int rc = spawn(&standby->options, &process, &err);

        if (rc == 0 && cc_process_wait(process, &result, NULL) == 0)
            rc = cc_err_set(&err, CC_IO, "it has ended with status %d, signal %d", result.status, result.signal);
        if (rc != 0)
            cc_log_warn("without the process cocoon-dns, guests resolve no names while this agent restarts",
                        CC_KV("error", err.msg));
        cc_process_detach(process);
    } while (cc_sleep_ms(VK_DNS_STANDBY_RETRY_MS, NULL) == 0);
}

struct vk_dns_standby *vk_dns_standby_new(const struct vk_dns_standby_options *options) {
    struct vk_dns_standby *standby = CC_NEW(struct vk_dns_standby);

    standby->options = *options;
    standby->keeper = cc_fiber_start(options->loop, "dns standby", keep, standby);
    return standby;
}

void vk_dns_standby_release(struct vk_dns_standby *standby) {
    if (!standby)
        return;
    cc_fiber_join_p(&standby->keeper);
    free(standby);
}

/* --- the process -------------------------------------------------------------------------------------------------- */

struct service {
    struct cc_loop *loop;
    struct vk_dns_sockets sockets;
    struct vk_dns_table *table;
    struct cc_fiber *main;
};

CC_YIELDS static void end_when_unused(void *arg) {
    const struct service *service = arg;
    struct sockaddr_in address = {0};

    while (getsockname(service->sockets.udp, (struct sockaddr *)&address, &(socklen_t){sizeof address}) == 0 &&
           vk_dns_table_is_in_use(service->table, ntohs(address.sin_port))) {
        if (cc_sleep_ms(IN_USE_CHECK_MS, NULL) != 0)
            return;
    }
    cc_fiber_cancel(service->main);
}

CC_YIELDS static void serve(void *arg) {
    struct service *service = arg;
    struct vk_dns *dns = vk_dns_start(&(struct vk_dns_options){.loop = service->loop,
                                                               .guests = vk_dns_table_guests(service->table),
                                                               .servers = vk_dns_table_servers(service->table),
                                                               .sockets = service->sockets});

    service->main = cc_fiber_current();
    struct cc_fiber *watcher = cc_fiber_start(service->loop, "dns in use", end_when_unused, service);

    cc_ignore(vk_dns_sockets_offer(&service->sockets, NULL), "the process ends in either case");
    cc_fiber_join_p(&watcher);
    vk_dns_free(dns);
}

int vk_dns_standby_main(int count, char **words) {
    int32_t fds[INHERITED];

    for (int i = 0; i < INHERITED; i++) {
        if (count != INHERITED || !cc_parse_int32(words[i], 0, INT_MAX, &fds[i]))
            return EXIT_USAGE;
    }
    prctl(PR_SET_NAME, "cocoon-dns");
    cc_signal_setup();
    if (read(STDIN_FILENO, &(char){0}, 1) != 0)
        return 1;
    struct service service = {.sockets = {fds[UDP], fds[TCP], fds[HANDOVER]}, .table = vk_dns_table_read(fds[TABLE])};

    service.loop = cc_loop_new();
    if (service.table && cc_fiber_spawn(service.loop, "main", serve, &service))
        cc_loop_run(service.loop);
    vk_dns_sockets_close(&service.sockets);
    cc_loop_free(service.loop);
    vk_dns_table_free(service.table);
    return 0;
}
