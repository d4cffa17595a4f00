/* cocoon-host: prepares a node for guests, from the chart's DaemonSets. */
#include <getopt.h>
#include <stdio.h>
#include <sys/stat.h>

#include "aio/fiber.h"
#include "aio/io.h"
#include "aio/signal.h"
#include "base/alloc.h"
#include "base/text.h"
#include "base/version.h"
#include "kube/config.h"
#include "kube/http_transport.h"
#include "meta/host_removal.h"
#include "network/agent.h"
#include "network/conflist.h"
#include "obs/log.h"
#include "programs/bundles.h"
#include "programs/install.h"
#include "removal.h"
#include "system/files.h"

#define EXIT_USAGE 2
#define SUBNET_WAIT_MS 120000
#define SUBNET_POLL_MS 250

static const char usage[] =
    "Usage: cocoon-host VERB --directory=PATH [FLAG...]\n"
    "The chart runs it with hosts.prepare. The guests' data is in COCOON_ROOT_DIR.\n"
    "  install [--runtime=cli|qemu] [--source=PATH] [--host-root=PATH]\n"
    "                                               copies the programs, and waits for the host's subnet\n"
    "  network --node=NAME --namespace=NAME --range=CIDR --mtu=BYTES [--dns-port=PORT] [--pod-cidrs=CIDR,...]\n"
    "                                               keeps the bridge, the tunnel, routes and NAT; removes unused "
    "QEMUs\n"
    "  status                                       fails, and says why, unless the network is set up\n"
    "  check [--host-root=PATH]                     exits with 3, and says why, if `remove` would refuse\n"
    "  remove [--host-root=PATH]                    removes all of that and the data, unless a guest needs them\n";

/* After a reboot the file is still there, so guests resume without waiting for the operator. */
CC_YIELDS static int await_subnet(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *conflist = ch_path(host, CH_CONFLIST, &arena);

    CC_DEADLINE_MS(SUBNET_WAIT_MS);
    do {
        if (ch_exists(conflist))
            return 0;
    } while (cc_sleep_ms(SUBNET_POLL_MS, NULL) == 0);
    int rc = ch_status_read(host, err);

    return rc != 0 ? rc : cc_err_set(err, CC_TIMEOUT, "this host has no subnet; read the log of cocoon-operator");
}

CC_YIELDS static int install(const struct ch_host *host, struct cc_err *err) {
    int rc = ch_programs_install(host, err);

    return rc != 0 ? rc : await_subnet(host, err);
}

/* This is the only verb that keeps running, so it also removes a bundle once its last guest has left it. */
CC_YIELDS static int serve(const struct ch_host *host, struct cc_err *err) {
    struct cc_fiber *collector = cc_fiber_start(host->loop, "bundles", ch_bundles_collect_loop, (void *)host);
    int rc = ch_network_run(host, err);

    cc_fiber_cancel(collector);
    cc_fiber_join(collector);
    return rc;
}

static const struct verb {
    const char *name;
    CC_YIELDS int (*run)(const struct ch_host *host, struct cc_err *err);
    bool needs_cluster;
} verbs[] = {
    {"install", .run = install, .needs_cluster = false},
    {"network", .run = serve, .needs_cluster = true},
    {"status", .run = ch_status_read, .needs_cluster = false},
    {"check", .run = ch_removal_check, .needs_cluster = true},
    {"remove", .run = ch_remove, .needs_cluster = true},
};

struct program {
    const struct verb *verb;
    struct ch_host host;
    struct cc_err err;
    int rc;
};

static bool read_arguments(int argc, char **argv, struct program *program) {
    static const char *const names[] = {"directory", "source", "host-root", "node",      "namespace",
                                        "range",     "mtu",    "dns-port",  "pod-cidrs", "runtime"};
    struct ch_host *host = &program->host;
    const char **values[] = {&host->directory, &host->source, &host->host_root, &host->node,      &host->namespace,
                             &host->range,     &host->mtu,    &host->dns_port,  &host->pod_cidrs, &host->runtime};
    struct option options[CC_ARRAY_LENGTH(names) + 1] = {0};
    int index = 0, found;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        options[i] = (struct option){.name = names[i], .has_arg = required_argument};
        *values[i] = cc_text_or(*values[i], "");
    }
    while ((found = getopt_long(argc, argv, "", options, &index)) == 0)
        *values[index] = optarg;
    for (size_t i = 0; found == -1 && optind == argc - 1 && i < CC_ARRAY_LENGTH(verbs); i++)
        if (cc_text_equal(argv[optind], verbs[i].name))
            program->verb = &verbs[i];
    return program->verb && cc_text_starts_with(host->directory, "/");
}

CC_YIELDS static int run_verb(struct program *program, struct cc_err *err) {
    char *user_agent cc_cleanup(cc_free_p) = cc_user_agent_new("cocoon-host");
    struct cc_kube_config *config cc_cleanup(cc_kube_config_free_p) = NULL;
    struct cc_kube_http_transport *transport = NULL;

    if (program->verb->needs_cluster) {
        if (cc_kube_config_load(&(struct cc_kube_config_sources){0}, &config, err) != 0 ||
            cc_kube_http_transport_new(program->host.loop, config, user_agent, &transport, err) != 0)
            return cc_err_wrap(err, "Kubernetes configuration");
        program->host.kube.transport = cc_kube_http_transport_port(transport);
    }
    int rc = program->verb->run(&program->host, err);

    cc_kube_http_transport_free(transport);
    return rc;
}

CC_YIELDS static void cancel_on_signal(void *fiber) {
    int number;

    if (cc_signal_wait_terminate(&number, NULL) == 0)
        cc_fiber_cancel(fiber);
}

CC_YIELDS static void main_fiber(void *arg) {
    struct program *program = arg;
    struct cc_fiber *signals = cc_fiber_start(program->host.loop, "signals", cancel_on_signal, cc_fiber_current());

    program->rc = run_verb(program, &program->err);
    cc_fiber_cancel(signals);
    cc_fiber_join(signals);
}

int main(int argc, char **argv) {
    struct program program = {.host = {.root_directory = cc_text_or(getenv("COCOON_ROOT_DIR"), "/var/lib/cocoon"),
                                       .source = "/usr/lib/cocoon",
                                       .runtime = "cli",
                                       .host_root = "/proc/1/root",
                                       .dns_port = "12553"}};

    if (argc == 2 && cc_text_equal(argv[1], "--help"))
        return fputs(usage, stdout) < 0;
    if (!read_arguments(argc, argv, &program)) {
        fputs(usage, stderr);
        return EXIT_USAGE;
    }
    umask(022);
    cc_signal_setup();
    program.rc = cc_log_setup("level", "info", cc_text_or(getenv("LOG_FORMAT"), ""), &program.err);
    program.host.loop = cc_loop_new();
    if (program.rc == 0) {
        cc_fiber_detach(cc_fiber_start(program.host.loop, "main", main_fiber, &program));
        cc_loop_run(program.host.loop);
    }
    cc_loop_free(program.host.loop);
    cc_work_shutdown();
    if (program.rc != 0)
        fprintf(stderr, "cocoon-host %s: %s\n", program.verb->name, program.err.msg);
    return program.rc == CC_CONFLICT ? CC_EXIT_HOST_IN_USE : program.rc != 0;
}
