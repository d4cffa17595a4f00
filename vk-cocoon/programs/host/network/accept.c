#include "network/accept.h"

#include "base/text.h"
#include "network/plan.h"
#include "system/command.h"
#include "system/files.h"

#define ENDING " -m comment --comment cocoon-host -j ACCEPT"
#define CREDENTIAL_PROXY_PORT "843" /* fixed in vk-cocoon */

/* A call of iptables-legacy would load its tables, which misleads programs that detect the backend. */
static const char *const *backends(struct cc_arena *arena) {
    static const char *const both[] = {"iptables-legacy", "iptables-nft", NULL};

    return cc_text_contains(ch_read_text("/proc/net/ip_tables_names", arena), "filter") ? both : both + 1;
}

/* "" for a chain that iptables cannot read. Such a chain was written with nft, and is its author's to change. */
CC_YIELDS static const char *list(const char *program, const char *chain, struct cc_arena *arena) {
    struct ch_command command = {.argv = CH_WORDS(program, "-w", "-S", chain)};
    const char *rules = "";

    cc_ignore(ch_run(command, arena, &rules, &(struct cc_err){0}), "see above");
    return rules;
}

/* line: as `iptables -S` prints a rule. */
CC_YIELDS static int change(const char *program, const char *action, char *line, struct cc_arena *arena,
                            struct cc_err *err) {
    const char **argv = CC_ARENA_ARRAY(arena, const char *, strlen(line) + 4);

    argv[0] = program;
    argv[1] = "-w";
    for (size_t i = 2; line; i++)
        argv[i] = strsep(&line, " ");
    argv[2] = action;
    return ch_run((struct ch_command){.argv = argv}, NULL, NULL, err);
}

CC_YIELDS static int append(const char *program, const char *chain, const char *const *matches, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *rules = list(program, chain, &arena);
    bool drops = cc_text_starts_with(rules, cc_arena_printf(&arena, "-P %s DROP\n", chain));
    int rc = 0;

    for (; drops && rc == 0 && *matches; matches++) {
        char *line = cc_arena_printf(&arena, "-A %s %s" ENDING, chain, *matches);

        if (!cc_text_contains(rules, line))
            rc = change(program, "-A", line, &arena, err);
    }
    return rc;
}

int ch_accept_install(const char *dns_port, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *const *forward = CH_WORDS("-i " CH_BRIDGE, "-o " CH_BRIDGE, "-i " CH_TUNNEL, "-o " CH_TUNNEL);
    const char *const *input =
        CH_WORDS("-p udp -m udp --dport " CH_TUNNEL_PORT,
                 "-i " CH_BRIDGE " -p tcp -m tcp --dport " CREDENTIAL_PROXY_PORT " -m conntrack --ctstate DNAT",
                 cc_arena_printf(&arena, "-i " CH_BRIDGE " -p udp -m udp --dport %s", dns_port),
                 cc_arena_printf(&arena, "-i " CH_BRIDGE " -p tcp -m tcp --dport %s", dns_port));
    int rc = 0;

    for (const char *const *program = backends(&arena); rc == 0 && *program; program++) {
        rc = append(*program, "FORWARD", forward, err);
        if (rc == 0)
            rc = append(*program, "INPUT", input, err);
    }
    return rc;
}

int ch_accept_remove(struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = 0;

    for (const char *const *program = backends(&arena); *program; program++) {
        const char *forward = list(*program, "FORWARD", &arena), *input = list(*program, "INPUT", &arena);

        for (char *rest = cc_arena_printf(&arena, "%s%s", forward, input); rc == 0 && rest;) {
            char *line = strsep(&rest, "\n");

            if (cc_text_ends_with(line, ENDING))
                rc = change(*program, "-D", line, &arena, err);
        }
    }
    return rc;
}
