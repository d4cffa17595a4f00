#include "network/guest_options.h"

#include <arpa/inet.h>
#include <ctype.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/credential_secret.h"
#include "meta/guest_network.h"

#define DNS_PORT 53
#define CLUSTER_DNS_NAMESPACE "kube-system"

/* Link-local, which most clouds use, and those of Alibaba, Azure and Oracle. */
static const char *const cloud_metadata[] = {"169.254.0.0/16", "100.100.100.200", "168.63.129.16", "192.0.0.192"};

struct reader {
    vk_variable_fn variable;
    const void *ctx;
    struct cc_arena *arena;
};

struct list_form {
    const char *syntax;
    bool takes_prefix, takes_port;
    uint16_t default_port;
};
static const struct list_form RANGES = {"ADDRESS[/PREFIX]", true, false, 0};
static const struct list_form SERVERS = {"ADDRESS[:PORT]", false, true, DNS_PORT};

static char *text_of(const struct reader *reader, const char *name, const char *fallback) {
    return cc_arena_strdup(reader->arena, cc_text_or(reader->variable(reader->ctx, name), fallback));
}

/* Cuts "<separator>NUMBER" off the text, if it is there. */
static bool cut_number(char *text, char separator, int64_t min, int64_t max, int64_t *number) {
    char *at = strchr(text, separator);

    if (!at)
        return true;
    *at = '\0';
    return cc_parse_int64(at + 1, min, max, number);
}

static bool parse_destination(const char *entry, const struct list_form *form, struct vk_destination *ret) {
    char *text cc_cleanup(cc_free_p) = cc_text_trim(entry);
    int64_t port = form->default_port, prefix = 32;
    struct in_addr address;

    if ((form->takes_port && !cut_number(text, ':', 1, UINT16_MAX, &port)) ||
        (form->takes_prefix && !cut_number(text, '/', 0, 32, &prefix)) || inet_pton(AF_INET, text, &address) != 1)
        return false;
    uint32_t host_bits = (uint32_t)((UINT64_C(1) << (32 - prefix)) - 1), first = ntohl(address.s_addr) & ~host_bits;

    *ret = (struct vk_destination){first, first | host_bits, (uint16_t)port};
    return true;
}

static int read_list(const struct reader *reader, const char *name, const struct list_form *form,
                     struct vk_destinations *ret, struct cc_err *err) {
    char *rest = text_of(reader, name, "");

    if (!*rest || cc_text_equal(rest, "none"))
        return CC_OK;
    ret->items = CC_ARENA_ARRAY(reader->arena, struct vk_destination, VK_GUEST_DESTINATIONS_MAX);
    while (rest) {
        const char *entry = strsep(&rest, ",");

        if (ret->count == VK_GUEST_DESTINATIONS_MAX)
            return cc_err_set(err, CC_INVALID, "%s: must have at most %d entries", name, VK_GUEST_DESTINATIONS_MAX);
        if (!parse_destination(entry, form, &ret->items[ret->count++]))
            return cc_err_set(err, CC_INVALID, "%s: entry \"%s\" must be %s with an IPv4 address", name, entry,
                              form->syntax);
    }
    return CC_OK;
}

static int read_lists(const struct reader *reader, struct vk_guest_network_options *options, struct cc_err *err) {
    const struct {
        const char *name;
        const struct list_form *form;
        struct vk_destinations *ret;
    } lists[] = {
        /* Variable VK_GUEST_CIDRS (none): `node.guestNetwork.cidrs`, which the mode `Enforce` requires. */
        {"VK_GUEST_CIDRS", &RANGES, &options->guest_ranges},
        /* Variable VK_GUEST_NODE_CIDRS (none): `hosts.nodeCIDRs`. */
        {"VK_GUEST_NODE_CIDRS", &RANGES, &options->node_ranges},
        /* Variable VK_GUEST_POD_CIDRS (none): `hosts.podCIDRs`. */
        {"VK_GUEST_POD_CIDRS", &RANGES, &options->pod_ranges},
        /* Variable VK_GUEST_METADATA_CIDRS (as in the chart): `node.guestNetwork.metadataCIDRs`. */
        {"VK_GUEST_METADATA_CIDRS", &RANGES, &options->metadata},
        /* Variable VK_GUEST_DNS_UPSTREAMS (as in the chart): `node.guestNetwork.dnsUpstreams`. */
        {"VK_GUEST_DNS_UPSTREAMS", &SERVERS, &options->dns_upstreams},
        /* Variable VK_GUEST_CLUSTER_DNS (as in the chart): `node.guestNetwork.clusterDNS`, as `ADDRESS[:PORT]`. An
         * agent under systemd needs it for guests to resolve Services. */
        {"VK_GUEST_CLUSTER_DNS", &SERVERS, &options->cluster_dns},
    };
    int rc = CC_OK;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(lists) && !rc; i++)
        rc = read_list(reader, lists[i].name, lists[i].form, lists[i].ret, err);
    return rc;
}

static void add_cloud_metadata(struct cc_arena *arena, struct vk_destinations *list) {
    size_t count = CC_ARRAY_LENGTH(cloud_metadata);
    struct vk_destination *items = CC_ARENA_ARRAY(arena, struct vk_destination, count + list->count);

    for (size_t i = 0; i < count; i++)
        parse_destination(cloud_metadata[i], &RANGES, &items[i]);
    for (size_t i = 0; i < list->count; i++)
        items[count++] = list->items[i];
    *list = (struct vk_destinations){items, count};
}

static void allow_name_server(struct cc_arena *arena, uint32_t address, struct cc_allowances *allowed) {
    if (address != 0)
        cc_allowances_add(allowed, arena, (struct cc_allowance){.range = {address, address}, .port = DNS_PORT});
}

/* COCOON_DNS belongs to the runtime, which judges its form. */
static int read_allowed(const struct reader *reader, struct vk_guest_network_options *options, struct cc_err *err) {
    char *servers = text_of(reader, "COCOON_DNS", "");

    /* Variable VK_GUEST_ALLOW (none): `node.guestNetwork.allow`, which makes no exception to a NetworkPolicy. */
    if (cc_allowances_parse(text_of(reader, "VK_GUEST_ALLOW", ""), reader->arena, &options->allowed, err) != 0)
        return cc_err_wrap(err, "VK_GUEST_ALLOW");
    for (size_t i = 0; servers && i < VK_GUEST_DESTINATIONS_MAX; i++)
        allow_name_server(reader->arena, cc_address_parse(strsep(&servers, ",; ")), &options->allowed);
    for (size_t i = 0; i < options->dns_upstreams.count; i++)
        allow_name_server(reader->arena, options->dns_upstreams.items[i].first, &options->allowed);
    cc_allowances_add(
        &options->allowed, reader->arena,
        (struct cc_allowance){.kind = CC_ALLOW_NAMESPACE, .namespace = CLUSTER_DNS_NAMESPACE, .port = DNS_PORT});
    return CC_OK;
}

static int read_mode(const struct reader *reader, enum vk_guest_network_mode *ret, struct cc_err *err) {
    /* Variable VK_GUEST_NETWORK (`Enforce`): `node.guestNetwork.mode`. */
    const char *value = text_of(reader, "VK_GUEST_NETWORK", CC_GUEST_NETWORK_ENFORCE);

    if (cc_text_equal_fold(value, CC_GUEST_NETWORK_AUDIT))
        *ret = VK_GUEST_NETWORK_AUDIT;
    else if (cc_text_equal_fold(value, CC_GUEST_NETWORK_ENFORCE))
        *ret = VK_GUEST_NETWORK_ENFORCE;
    else if (cc_text_equal_fold(value, CC_GUEST_NETWORK_OFF))
        *ret = VK_GUEST_NETWORK_OFF;
    else
        return cc_err_set(err, CC_INVALID, "VK_GUEST_NETWORK=\"%s\": must be Audit, Enforce or Off", value);
    return CC_OK;
}

static int read_name(const struct reader *reader, const char *name, const char *fallback, const char **ret,
                     struct cc_err *err) {
    *ret = text_of(reader, name, fallback);
    if (**ret && !cc_name_is_dns1123_subdomain(*ret))
        return cc_err_set(err, CC_INVALID, "%s=\"%s\": must be a lower-case DNS name", name, *ret);
    return CC_OK;
}

static int read_dns_port(const struct reader *reader, uint16_t *ret, struct cc_err *err) {
    /* Variable VK_GUEST_DNS_PORT (as in the chart): `node.guestNetwork.dnsPort`. */
    const char *value = text_of(reader, "VK_GUEST_DNS_PORT", "12553");
    int64_t port = 0;

    if (!cc_parse_int64(value, 1, UINT16_MAX, &port))
        return cc_err_set(err, CC_INVALID, "VK_GUEST_DNS_PORT=\"%s\": must be a port from 1 to 65535", value);
    *ret = (uint16_t)port;
    return CC_OK;
}

static int read_ca_secret(const struct reader *reader, struct vk_guest_network_options *options, struct cc_err *err) {
    /* Variable VK_EGRESS_CA_SECRET (none): `NAMESPACE/NAME` of the CA for credentials. The chart sets it with
     * `node.environmentNamespaces`. */
    char *rest = text_of(reader, "VK_EGRESS_CA_SECRET", "");

    if (!*rest)
        return CC_OK;
    options->ca_namespace = strsep(&rest, "/");
    options->ca_name = rest;
    if (!rest || !cc_name_is_dns1123_subdomain(options->ca_namespace) || !cc_name_is_dns1123_subdomain(rest))
        return cc_err_set(err, CC_INVALID, "VK_EGRESS_CA_SECRET=\"%s\": must be NAMESPACE/NAME",
                          text_of(reader, "VK_EGRESS_CA_SECRET", ""));
    return CC_OK;
}

/* The others route or frame a request. */
static bool can_carry_credential(const char *header) {
    static const char *const reserved[] = {"", "host", "connection", "upgrade", "content-length", "transfer-encoding"};
    size_t length = strspn(header, "abcdefghijklmnopqrstuvwxyz0123456789-");

    for (size_t i = 0; i < CC_ARRAY_LENGTH(reserved); i++) {
        if (cc_text_equal(header, reserved[i]))
            return false;
    }
    return header[length] == '\0' && length <= CC_CREDENTIAL_HEADER_BYTES_MAX;
}

static int read_headers(const struct reader *reader, struct cc_strlist *ret, struct cc_err *err) {
    /* Variable VK_CREDENTIAL_HEADERS (as in the chart): `node.guestNetwork.credentialHeaders`, at most 16. */
    char *rest = text_of(reader, "VK_CREDENTIAL_HEADERS", CC_CREDENTIAL_DEFAULT_HEADERS);

    for (char *at = rest; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    while (rest) {
        char *header cc_cleanup(cc_free_p) = cc_text_trim(strsep(&rest, ","));

        if (ret->count == VK_CREDENTIAL_HEADERS_MAX)
            return cc_err_set(err, CC_INVALID, "VK_CREDENTIAL_HEADERS: must have at most %d entries",
                              VK_CREDENTIAL_HEADERS_MAX);
        if (!can_carry_credential(header))
            return cc_err_set(err, CC_INVALID,
                              "VK_CREDENTIAL_HEADERS: entry \"%s\" must have 1 to %d letters, digits and hyphens, and "
                              "must not be a header that routes or frames a request",
                              header, CC_CREDENTIAL_HEADER_BYTES_MAX);
        cc_strlist_add_unique(ret, reader->arena, header);
    }
    return CC_OK;
}

int vk_guest_network_options_read(vk_variable_fn variable, const void *ctx, struct cc_arena *arena,
                                  struct vk_guest_network_options *ret, struct cc_err *err) {
    struct reader reader = {variable, ctx, arena};

    *ret = (struct vk_guest_network_options){0};
    int rc = read_mode(&reader, &ret->mode, err);

    /* Variable VK_GUEST_CLUSTER_DOMAIN (as in the chart): `node.guestNetwork.clusterDomain`. */
    if (!rc)
        rc = read_name(&reader, "VK_GUEST_CLUSTER_DOMAIN", "", &ret->cluster_domain, err);
    /* Variable VK_ACTIVATOR_NAMESPACE (none): The namespace of the activator's pods, which isolated guests admit. The
     * chart sets it with `activator.enabled`. */
    if (!rc)
        rc = read_name(&reader, "VK_ACTIVATOR_NAMESPACE", "", &ret->activator_namespace, err);
    if (!rc)
        rc = read_dns_port(&reader, &ret->dns_port, err);
    if (!rc)
        rc = read_ca_secret(&reader, ret, err);
    if (!rc)
        rc = read_headers(&reader, &ret->credential_headers, err);
    if (!rc)
        rc = read_lists(&reader, ret, err);
    if (!rc)
        rc = read_allowed(&reader, ret, err);
    add_cloud_metadata(reader.arena, &ret->metadata);
    /* Without the ranges, another host's new guest would count as an ordinary pod until its address is reported. */
    if (!rc && ret->mode == VK_GUEST_NETWORK_ENFORCE && ret->guest_ranges.count == 0)
        return cc_err_set(err, CC_INVALID,
                          "VK_GUEST_CIDRS is empty, but VK_GUEST_NETWORK=Enforce, the default, needs it to isolate "
                          "namespaces; set it to the guests' subnets on all hosts");
    return rc;
}
