#include "firewall/name_checks.h"

#include <linux/netfilter.h>
#include <utlist.h>

#include "aio/io.h"
#include "base/alloc.h"
#include "base/file.h"
#include "firewall/conntrack.h"
#include "firewall/nft.h"
#include "firewall/queue.h"
#include "firewall/report.h"
#include "names/flows.h"

#define OPEN_ATTEMPTS 64
#define PACKETS_PER_TURN 16

/* It serves one guest after the other, because closing a netfilter socket waits for the kernel. */
struct check {
    struct vk_firewall *firewall;
    struct vk_queue queue;
    struct cc_fiber *fiber;
    char *guest; /* the VM's name; NULL = it is free */
    struct vk_flows flows;
    struct check *next;
};

struct vk_name_checks {
    struct check *first;
    uint16_t next_number;
    int label_fd; /* -1 = not open */
    alignas(struct nlmsghdr) uint8_t buffer[VK_QUEUE_MESSAGE_BYTES];
};

CC_NO_YIELD static int read_label(void *checks, struct vk_ends ends, struct vk_label *ret) {
    return vk_conntrack_read_label(((struct vk_name_checks *)checks)->label_fd, ends, ret);
}

CC_NO_YIELD static int write_label(void *checks, struct vk_ends ends, struct vk_label label) {
    return vk_conntrack_write_label(((struct vk_name_checks *)checks)->label_fd, ends, label);
}

/* NULL if the guest has left, or has lost its list. */
static struct vk_firewall_guest *guest_of(const struct check *check) {
    struct vk_firewall_guest *guest = check->guest ? vk_model_find(&check->firewall->model, check->guest) : NULL;

    return guest && guest->domains.list && guest->queue == check->queue.number ? guest : NULL;
}

static bool has_address(const struct vk_firewall_guest *guest, uint32_t address) {
    VK_EACH_BINDING (binding, guest) {
        if (binding->address == address)
            return true;
    }
    return false;
}

/* Until the next transaction, the rules may still put another guest's packets into this queue. */
static enum vk_verdict judge(struct check *check, struct vk_bytes bytes) {
    const struct vk_firewall_options *options = &check->firewall->options;
    const struct vk_firewall_guest *guest = guest_of(check);
    char denial[VK_DENIAL_BYTES];
    struct vk_packet packet;

    if (!guest || !vk_packet_parse(bytes.data, bytes.count, &packet))
        return VK_DROP;
    bool is_from_guest = has_address(guest, packet.ends.source);

    if (!is_from_guest && !has_address(guest, packet.ends.destination))
        return VK_DROP;
    enum vk_verdict verdict = vk_flows_judge(&check->flows, &packet, is_from_guest, &guest->domains.parsed, denial);

    if (*denial)
        options->on_denied(options->ctx, packet.ends.source, denial);
    return verdict;
}

CC_YIELDS static void serve(void *ctx) {
    static const uint32_t verdicts[] = {[VK_PASS] = NF_ACCEPT, [VK_DROP] = NF_DROP, [VK_REFUSE] = NF_REPEAT};
    struct check *check = ctx;
    struct vk_queued queued;

    while (cc_io_wait(check->queue.fd, CC_IO_READ, NULL) == 0) {
        for (int i = 0; i < PACKETS_PER_TURN && vk_queue_take(&check->queue, check->firewall->checks->buffer, &queued);
             i++) {
            vk_queue_decide(&check->queue, queued.id, verdicts[judge(check, queued.packet)]);
            if (cc_yield_if_due(NULL) != 0)
                return;
        }
    }
}

/* NULL after an error. */
static struct check *add_check(struct vk_firewall *firewall, struct cc_err *err) {
    struct vk_name_checks *checks = firewall->checks;
    struct vk_queue queue;
    int rc = CC_DENIED;

    if (checks->label_fd < 0 && vk_netlink_open(NETLINK_NETFILTER, 0, &checks->label_fd, err) != 0)
        return NULL;
    for (int i = 0; rc == CC_DENIED && i < OPEN_ATTEMPTS; i++)
        rc = vk_queue_open((uint16_t)(checks->next_number + i), &queue, err);
    if (rc != 0)
        return NULL;
    struct check *check = CC_NEW(struct check);

    *check = (struct check){.firewall = firewall, .queue = queue, .flows.store = {read_label, write_label, checks}};
    check->fiber = cc_fiber_start(firewall->loop, "name check", serve, check);
    if (!check->fiber) {
        cc_fd_close(queue.fd);
        free(check);
        cc_err_set(err, CC_LIMIT, "the node has too many fibers");
        return NULL;
    }
    checks->next_number = queue.number + 1;
    LL_PREPEND(checks->first, check);
    return check;
}

static int give_queue(struct vk_firewall *firewall, struct vk_firewall_guest *guest, struct cc_err *err) {
    struct check *check = firewall->checks->first;

    if (!firewall->model.can_check_names &&
        vk_nft_probe_name_rules(firewall->nft_fd, &firewall->model.uses_xt_queue, err) != 0)
        return err->code;
    firewall->model.can_check_names = true;
    while (check && check->guest)
        check = check->next;
    check = check ? check : add_check(firewall, err);
    if (!check)
        return err->code;
    check->guest = cc_xstrdup(guest->name);
    guest->queue = check->queue.number;
    return 0;
}

static void release(struct check *check) {
    free(cc_take(check->guest));
    vk_flows_done(&check->flows);
}

void vk_name_checks_update(struct vk_firewall *firewall) {
    struct cc_err err = {0};
    int rc = 0;

    if (!firewall->checks) {
        firewall->checks = CC_NEW(struct vk_name_checks);
        firewall->checks->next_number = VK_FIRST_QUEUE;
        firewall->checks->label_fd = -1;
    }
    for (struct check *check = firewall->checks->first; check; check = check->next) {
        if (!guest_of(check))
            release(check);
    }
    VK_EACH_GUEST (guest, &firewall->model) {
        if (!guest->domains.list)
            guest->queue = 0;
        else if (guest->queue == 0 && rc == 0)
            rc = give_queue(firewall, guest, &err);
    }
    if (rc == 0) {
        firewall->names_problem.reason = NULL;
        return;
    }
    cc_err_wrap(&err, "ports 80 and 443 are closed to guests with a domain list, because the node cannot check names");
    vk_problem_set(&firewall->names_problem, CC_GUEST_NETWORK_NO_NAME_CHECK, err.msg,
                   "its kernel needs the modules nfnetlink_queue, nft_queue and nft_reject_inet, and "
                   "CONFIG_NF_CONNTRACK_LABELS; the Node's condition VMHostReady names what is missing");
}

/* into: NULL only counts. */
static size_t list_entries(const struct cc_egress *list, uint32_t client, struct vk_listed_entry *into) {
    size_t count = 0;

    for (const struct cc_egress_domain *domain = list->domains; domain && domain < list->domains + list->count;
         domain++) {
        for (size_t i = 0; i < domain->port_count; i++, count++) {
            if (into)
                into[count] = (struct vk_listed_entry){client, vk_label_entry(domain, domain->ports[i])};
        }
    }
    return count;
}

static size_t list_all_entries(const struct vk_model *model, const struct cc_addresses *clients,
                               struct vk_listed_entry *into) {
    size_t count = 0;

    VK_EACH_GUEST (guest, model) {
        VK_EACH_BINDING (binding, guest) {
            if (cc_addresses_contain(clients, binding->address))
                count += list_entries(&guest->domains.parsed, binding->address, into ? into + count : NULL);
        }
    }
    return count;
}

struct vk_connection_filter vk_name_checks_unlisted(const struct vk_model *model, const struct cc_addresses *clients,
                                                    struct cc_arena *arena) {
    struct vk_listed_entry *listed =
        CC_ARENA_ARRAY(arena, struct vk_listed_entry, list_all_entries(model, clients, NULL));

    return (struct vk_connection_filter){.clients = clients,
                                         .private = model->private,
                                         .listed = listed,
                                         .listed_count = list_all_entries(model, clients, listed)};
}

void vk_name_checks_free(struct vk_firewall *firewall) {
    struct vk_name_checks *checks = firewall->checks;

    if (!checks)
        return;
    while (checks->first) {
        struct check *check = checks->first;

        checks->first = check->next;
        cc_fiber_join_p(&check->fiber);
        release(check);
        cc_fd_close(check->queue.fd);
        free(check);
    }
    cc_fd_close(checks->label_fd);
    free(cc_take(firewall->checks));
}
