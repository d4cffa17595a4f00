#include "network/filter.h"

#include "base/alloc.h"
#include "base/text.h"
#include "policy/holding_ports.h"
#include "system/command.h"

#define DELETE(table) "table " table "\ndelete table " table "\n"
#define DELETE_OURS DELETE("ip cocoon_host") DELETE("netdev cocoon_host")

__asm__(".pushsection .rodata\n"
        "ch_filter_tables: .incbin \"vk-cocoon/programs/host/network/filter.nft\"\n"
        ".byte 0\n"
        ".popsection");
extern const char ch_filter_tables[] __attribute__((visibility("hidden")));

CC_YIELDS static int run_script(const char *script, struct cc_err *err) {
    return ch_run((struct ch_command){.argv = CH_WORDS("nft", "-f", "-"), .input = script}, NULL, NULL, err);
}

bool ch_filter_is_installed(void) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *tables = "";

    return ch_run((struct ch_command){.argv = CH_WORDS("nft", "list", "tables")}, &arena, &tables,
                  &(struct cc_err){0}) == 0 &&
           cc_text_contains(tables, "table ip cocoon_host\n") && cc_text_contains(tables, "table netdev cocoon_host\n");
}

static void write_set(struct cc_buf *script, const char *name, const struct cc_strlist *addresses) {
    cc_buf_printf(script, "flush set ip cocoon_host %s\n", name);
    for (size_t i = 0; i < addresses->count; i++)
        cc_buf_printf(script, "add element ip cocoon_host %s { %s }\n", name, addresses->items[i]);
}

/* Newer kernels refuse the mark in a user namespace. An unmarked SYN could pass an activator, so it is dropped. */
CC_YIELDS static const char *action_on_syn(const char *installed, struct cc_arena *arena) {
    const char *mark = cc_arena_printf(arena, "tcp window set %d", CC_GUEST_SYN_WINDOW);
    const char *probe =
        cc_arena_printf(arena, "table ip cocoon_probe { chain unused { %s; }; }\ndelete table ip cocoon_probe\n", mark);

    return cc_text_contains(installed, mark) || run_script(probe, &(struct cc_err){0}) == 0 ? mark : "drop";
}

int ch_filter_install(struct ch_plan *plan, const struct ch_survey *survey, char **installed, struct cc_err *err) {
    /* A node without guests gets the tunnel's own address, which no guest has. */
    const char *subnet = cc_text_or(plan->subnet, cc_host_address_text(plan->guests.first, &plan->arena));
    struct cc_buf script cc_cleanup(cc_buf_done);

    cc_buf_init(&script, CH_COMMAND_BYTES_MAX);
    cc_buf_printf(&script, "define holding_ports = %d-%d\n", CC_HOLDING_PORT_FIRST, CC_HOLDING_PORT_LAST);
    cc_buf_printf(&script,
                  "define guest_bridge = \"" CH_BRIDGE "\"\ndefine tunnel = \"" CH_TUNNEL "\"\n"
                  "define port = " CH_TUNNEL_PORT "\ndefine our_mark = " CH_MARK "\n"
                  "define guests = %s\ndefine subnet = %s\ndefine address = %s\ndefine secret_mac = %s\n"
                  "define uplinks = {",
                  plan->range, subnet, plan->address, ch_plan_mac(plan, plan->address));
    for (size_t i = 0; i < survey->uplinks.count; i++)
        cc_buf_printf(&script, " \"%s\",", survey->uplinks.items[i]);
    cc_buf_printf(&script, " }\n%s", ch_filter_tables);
    cc_buf_printf(&script, "add rule ip cocoon_host guest_syn %s\n", action_on_syn(*installed, &plan->arena));
    write_set(&script, "peers", &plan->peers);
    write_set(&script, "pods", &plan->pods);
    int rc = cc_buf_check(&script, "the nftables script", err);

    if (rc != 0 || cc_text_equal(*installed, script.data))
        return rc;
    /* Tables that this process has not written may have the chains of another release. */
    rc = run_script(cc_arena_printf(&plan->arena, "%s%s", *installed ? "" : DELETE_OURS, script.data), err);
    free(*installed);
    *installed = rc == 0 ? cc_buf_steal(&script) : NULL;
    return rc;
}

int ch_filter_remove(bool with_agents, struct cc_err *err) {
    return run_script(with_agents ? DELETE_OURS DELETE("inet cocoon") DELETE("bridge cocoon") : DELETE_OURS, err);
}
