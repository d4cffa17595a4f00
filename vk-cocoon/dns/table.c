#include "dns/table.h"

#include <errno.h>
#include <net/if.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "firewall/batch.h"
#include "firewall/nft.h"
#include "firewall/recovery.h"
#include "firewall/render.h"

struct guest {
    struct vk_firewall_client client;
    struct vk_domains domains; /* without a list until the guest's first name opens an address */
    uint64_t installed_version;
};

struct vk_dns_table {
    json_t *document; /* owns the strings of the rest */
    struct cc_arena arena;
    struct vk_dns_servers servers;
    const struct cc_addresses *private;
    struct guest *guests;
    size_t count;
    int nft_fd;
};

/* --- the agent ---------------------------------------------------------------------------------------------------- */

static json_t *pair(uint32_t first, uint32_t second) {
    return json_pack("[II]", (json_int_t)first, (json_int_t)second);
}

static json_t *encode_servers(struct vk_destinations servers) {
    json_t *array = json_array();

    for (size_t i = 0; i < servers.count; i++)
        cc_json_append_new(array, pair(servers.items[i].first, servers.items[i].port));
    return array;
}

CC_NO_YIELD static void encode_guest(void *array, const struct vk_firewall_client *client) {
    cc_json_append_new(array, json_pack("{sI si ss ss? ss? sb sb sb}", "address", (json_int_t)client->address, "port",
                                        client->port, "vm", client->vm_name, "namespace", client->namespace, "domains",
                                        client->domains, "public", client->may_reach_public, "dns", client->may_use_dns,
                                        "services", client->may_resolve_services));
}

/* One write, so that a crash leaves the old document or the new one. The reader ignores what follows it. */
int vk_dns_table_write(int fd, const struct vk_dns_servers *servers, const struct vk_firewall *firewall,
                       size_t *ret_guests, struct cc_err *err) {
    const struct cc_addresses *private = vk_firewall_private_addresses(firewall);
    json_t *search = json_array(), *ranges = json_array(), *guests = json_array();

    for (size_t i = 0; i < servers->search.count; i++)
        cc_json_append_new(search, json_string(servers->search.items[i]));
    for (size_t i = 0; i < private->count; i++)
        cc_json_append_new(ranges, pair(private->ranges[i].first, private->ranges[i].last));
    vk_firewall_each_client(firewall, encode_guest, guests);
    json_t *document cc_cleanup(cc_json_decref_p) =
        json_pack("{so ss? so so sb so so}", "cluster", encode_servers(servers->cluster), "domain",
                  servers->cluster_domain, "search", search, "others", encode_servers(servers->others), "clusterFirst",
                  servers->asks_cluster_first, "private", ranges, "guests", guests);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(document);
    size_t bytes = strlen(text);

    errno = ENOSPC; /* of a short write */
    if (pwrite(fd, text, bytes, 0) == (ssize_t)bytes) {
        *ret_guests = json_array_size(guests);
        return 0;
    }
    int rc = cc_err_errno(err, errno, "write the guests' table for the process cocoon-dns");

    cc_ignore(ftruncate(fd, 0), "shrinking a memory file cannot fail");
    return rc;
}

/* --- the standby -------------------------------------------------------------------------------------------------- */

static uint32_t number_of(const json_t *pairs, size_t index, size_t part) {
    return (uint32_t)json_integer_value(json_array_get(json_array_get(pairs, index), part));
}

static struct vk_destinations decode_servers(const json_t *pairs, struct cc_arena *arena) {
    size_t count = json_array_size(pairs);
    struct vk_destination *items = CC_ARENA_ARRAY(arena, struct vk_destination, count);

    for (size_t i = 0; i < count; i++)
        items[i] =
            (struct vk_destination){number_of(pairs, i, 0), number_of(pairs, i, 0), (uint16_t)number_of(pairs, i, 1)};
    return (struct vk_destinations){items, count};
}

static struct vk_firewall_client decode_guest(const json_t *guest) {
    return (struct vk_firewall_client){
        .address = (uint32_t)cc_json_int(guest, "address", 0),
        .port = (int)cc_json_int(guest, "port", 0),
        .vm_name = cc_json_text(guest, "vm"),
        .namespace = cc_json_text(guest, "namespace"),
        .domains = cc_json_text(guest, "domains"),
        .may_reach_public = cc_json_bool(guest, "public"),
        .may_use_dns = cc_json_bool(guest, "dns"),
        .may_resolve_services = cc_json_bool(guest, "services"),
    };
}

struct vk_dns_table *vk_dns_table_read(int fd) {
    json_t *document = json_loadfd(fd, JSON_DISABLE_EOF_CHECK, NULL);

    if (!document)
        return NULL;
    const json_t *search = cc_json_member(document, "search"), *ranges = cc_json_member(document, "private");
    const json_t *guests = cc_json_member(document, "guests");
    struct vk_dns_table *table = CC_NEW(struct vk_dns_table);
    struct cc_address_builder private = {0};

    *table = (struct vk_dns_table){.document = document, .count = json_array_size(guests), .nft_fd = -1};
    table->servers = (struct vk_dns_servers){
        .cluster = decode_servers(cc_json_member(document, "cluster"), &table->arena),
        .cluster_domain = cc_json_text(document, "domain"),
        .others = decode_servers(cc_json_member(document, "others"), &table->arena),
        .asks_cluster_first = cc_json_bool(document, "clusterFirst"),
    };
    for (size_t i = 0; i < json_array_size(search); i++)
        cc_strlist_add(&table->servers.search, &table->arena, json_string_value(json_array_get(search, i)));
    for (size_t i = 0; i < json_array_size(ranges); i++)
        cc_addresses_add(&private, number_of(ranges, i, 0), number_of(ranges, i, 1));
    table->private = cc_addresses_finish(&private);
    table->guests = CC_ARENA_ARRAY(&table->arena, struct guest, table->count);
    for (size_t i = 0; i < table->count; i++)
        table->guests[i] = (struct guest){.client = decode_guest(json_array_get(guests, i))};
    cc_ignore(vk_netlink_open(NETLINK_NETFILTER, 0, &table->nft_fd, NULL), "each use of the socket then fails");
    return table;
}

void vk_dns_table_free(struct vk_dns_table *table) {
    if (!table)
        return;
    for (size_t i = 0; i < table->count; i++)
        vk_domains_done(&table->guests[i].domains);
    cc_fd_close(table->nft_fd);
    cc_addresses_unref(table->private);
    cc_arena_done(&table->arena);
    json_decref(table->document);
    free(table);
}

const struct vk_dns_servers *vk_dns_table_servers(const struct vk_dns_table *table) {
    return &table->servers;
}

static struct guest *guest_at(const struct vk_dns_table *table, uint32_t address) {
    for (size_t i = 0; i < table->count; i++) {
        if (table->guests[i].client.address == address)
            return &table->guests[i];
    }
    return NULL;
}

CC_NO_YIELD static bool find(void *table, uint32_t source, struct vk_firewall_client *ret) {
    const struct guest *guest = guest_at(table, source);

    if (guest)
        *ret = guest->client;
    return guest != NULL;
}

CC_NO_YIELD static bool is_public(void *ctx, uint32_t address) {
    const struct vk_dns_table *table = ctx;

    return !cc_addresses_contain(table->private, address);
}

/* The next agent finds these addresses in the set, as it finds those of the last agent. */
CC_YIELDS static int allow(void *ctx, uint32_t source, [[maybe_unused]] uint64_t serial,
                           struct vk_resolution resolution, struct cc_err *err) {
    const struct vk_dns_table *table = ctx;
    struct guest *guest = guest_at(table, source);
    struct vk_domains *domains = &guest->domains;

    if (vk_domains_set_list(domains, guest->client.vm_name, guest->client.domains) != VK_DOMAINS_SAME)
        vk_recover_domains(table->nft_fd, domains);
    int rc = vk_domains_add_response(domains, resolution, cc_now_mono(), err);

    if (rc != 0 || domains->version == guest->installed_version)
        return rc;
    char *script cc_cleanup(cc_free_p) = vk_render_resolved_refill(domains, cc_now_mono());

    rc = vk_batch_apply(table->nft_fd, script, err);
    if (rc == 0)
        guest->installed_version = domains->version;
    return rc;
}

struct vk_dns_guests vk_dns_table_guests(struct vk_dns_table *table) {
    static const struct vk_dns_guests_ops ops = {find, is_public, allow};

    return (struct vk_dns_guests){&ops, table};
}

bool vk_dns_table_is_in_use(const struct vk_dns_table *table, uint16_t port) {
    char *chain cc_cleanup(cc_free_p) = cc_xasprintf(VK_CHAIN_TO_FORWARDER, port);
    bool has_rules = false;
    char name[IF_NAMESIZE];

    if (vk_nft_has_rules(table->nft_fd, VK_TABLE_INET, chain, &has_rules, NULL) == 0 && !has_rules)
        return false;
    for (size_t i = 0; i < table->count; i++) {
        if (if_indextoname((unsigned)table->guests[i].client.port, name))
            return true;
    }
    return false;
}
