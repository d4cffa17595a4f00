#include "provider/monitor/ping.h"

#include "base/alloc.h"
#include "meta/env_report.h"
#include "network/kernel_tables.h"
#include "provider/state/guest_facts.h"

#define FIRST_PING_MS 1000
#define ROUTES_BYTES_MAX 65536
#define EXIT_NO_SUCH_COMMAND 127

CC_YIELDS static int ping_briefly(const struct vk_network *network, const char *ip, struct cc_err *err) {
    CC_DEADLINE_MS(FIRST_PING_MS);

    return network->ops->ping(network->ctx, ip, err);
}

/* The host remembers an ARP response for up to a minute, but a guest loses the route at once with its link or address.
 * An image without cat is judged by ARP alone. */
CC_YIELDS static bool agent_shows_route(struct vk_entry *entry, const char *ip) {
    static const char *const words[] = {"cat", "/proc/net/route"};
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    char *id cc_cleanup(cc_free_p) = cc_xstrdup(entry->vm->id);
    const struct vk_exec_options command = {.vm_id = id, .argv = words, .argc = CC_ARRAY_LENGTH(words)};
    struct cc_buf routes cc_cleanup(cc_buf_done) = {0};
    int code = 0;

    cc_buf_init(&routes, ROUTES_BYTES_MAX);
    if (runtime->ops->exec(runtime->ctx, &command, &routes, &code, NULL) != 0)
        return false;
    return code == EXIT_NO_SUCH_COMMAND || (code == 0 && vk_routes_cover(routes.data, ip));
}

static bool can_ask_agent(const struct vk_entry *entry) {
    return entry->vm && entry->pod && cc_env_is_deliverable(entry->pod) && !vk_guest_lacks_agent(entry) &&
           entry->state.vm == VK_VM_UP && vk_entry_goal(entry) == VK_GOAL_RUN && entry->space.stop == VK_STOP_NONE;
}

int vk_ping_guest(struct vk_entry *entry, const char *ip, struct cc_err *err) {
    const struct vk_network *network = &entry->provider->options.network;

    if (network->ops->is_neighbor && can_ask_agent(entry)) {
        struct cc_err first = {0};

        if (ping_briefly(network, ip, &first) == 0)
            return 0;
        if (first.code == CC_TIMEOUT && can_ask_agent(entry) && network->ops->is_neighbor(ip, entry->vm->mac) &&
            agent_shows_route(entry, ip))
            return 0;
    }
    return network->ops->ping(network->ctx, ip, err);
}
