#include "pool/narrowing.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/egress.h"

static int read_list(const json_t *egress, struct cc_arena *arena, struct cc_egress *ret, struct cc_err *err) {
    char *text cc_cleanup(cc_free_p) = cc_json_dump(egress);

    return cc_egress_parse(text, arena, ret, err);
}

/* Unlike cc_egress_domain_matches, `name` may be a wildcard too. */
static bool covers(const struct cc_egress_domain *domain, const char *name) {
    return domain->name[0] == '*' ? cc_text_ends_with(name, domain->name + 1) : cc_text_equal(name, domain->name);
}

static bool has_port(const struct cc_egress_domain *domain, uint16_t port) {
    for (size_t i = 0; i < domain->port_count; i++)
        if (domain->ports[i] == port)
            return true;
    return false;
}

static bool allows(const struct cc_egress *list, const char *name, uint16_t port) {
    for (size_t i = 0; i < list->count; i++)
        if (covers(&list->domains[i], name) && has_port(&list->domains[i], port))
            return true;
    return false;
}

static void add_port(struct cc_egress_domain *domain, uint16_t port) {
    if (!has_port(domain, port) && domain->port_count < CC_EGRESS_PORTS_MAX)
        domain->ports[domain->port_count++] = port;
}

static void inherit_ports(const struct cc_egress *allowed, struct cc_egress_domain *domain) {
    domain->port_count = 0;
    for (size_t i = 0; i < allowed->count; i++)
        for (size_t k = 0; covers(&allowed->domains[i], domain->name) && k < allowed->domains[i].port_count; k++)
            add_port(domain, allowed->domains[i].ports[k]);
}

static int check_allowed(const struct cc_egress *allowed, const struct cc_egress_domain *domain, struct cc_err *err) {
    if (domain->port_count == 0)
        return cc_err_set(err, CC_INVALID, "the pool does not allow %s", domain->name);
    for (size_t i = 0; i < domain->port_count; i++)
        if (!allows(allowed, domain->name, domain->ports[i]))
            return cc_err_set(err, CC_INVALID, "the pool does not allow port %d of %s", domain->ports[i], domain->name);
    return 0;
}

/* A credential needs an entry with its exact name, also if the claim allows that name only by a wildcard. */
static void keep_credential(const struct cc_egress_domain *keyed, struct cc_egress *list) {
    size_t at = 0;

    while (at < list->count && !cc_text_equal(list->domains[at].name, keyed->name))
        at++;
    if (at == list->count)
        list->domains[list->count++] = (struct cc_egress_domain){.name = keyed->name};
    add_port(&list->domains[at], CC_EGRESS_DEFAULT_PORT);
    list->domains[at].secret_name = keyed->secret_name;
}

static json_t *encode(const struct cc_egress *list) {
    json_t *domains = json_array();

    for (size_t i = 0; i < list->count; i++) {
        const struct cc_egress_domain *domain = &list->domains[i];
        json_t *ports = json_array();

        for (size_t k = 0; k < domain->port_count; k++)
            cc_json_append_new(ports, json_integer(domain->ports[k]));
        json_t *credential = domain->secret_name ? json_pack("{s:s}", "secretName", domain->secret_name) : NULL;

        cc_json_append_new(
            domains, json_pack("{s:s, s:o, s:o*}", "name", domain->name, "ports", ports, "credential", credential));
    }
    /* Also an empty list, since a merge patch without it would keep the pool's. */
    return json_pack("{s:o}", "domains", domains);
}

int op_narrow_egress(const json_t *allowed, const json_t *wanted, json_t **ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress of_pool = {0}, of_claim;

    if (read_list(wanted, &arena, &of_claim, err) != 0 || (allowed && read_list(allowed, &arena, &of_pool, err) != 0))
        return err->code;
    struct cc_egress list = {
        CC_ARENA_ARRAY(&arena, struct cc_egress_domain, of_claim.count + CC_EGRESS_CREDENTIALS_MAX), of_claim.count};

    for (size_t i = 0; i < of_claim.count; i++) {
        list.domains[i] = of_claim.domains[i];
        list.domains[i].secret_name = NULL; /* admission checks only the Secrets of spec.credentials */
        if (allowed && !cc_json_member(json_array_get(cc_json_member(wanted, "domains"), i), "ports"))
            inherit_ports(&of_pool, &list.domains[i]);
        if (allowed && check_allowed(&of_pool, &list.domains[i], err) != 0)
            return CC_INVALID;
    }
    for (size_t i = 0; i < of_pool.count; i++)
        if (of_pool.domains[i].secret_name && allows(&list, of_pool.domains[i].name, CC_EGRESS_DEFAULT_PORT))
            keep_credential(&of_pool.domains[i], &list);
    if (list.count > CC_EGRESS_DOMAINS_MAX)
        return cc_err_set(err, CC_LIMIT, "with its credentials the list has over %d names", CC_EGRESS_DOMAINS_MAX);
    *ret = encode(&list);
    return 0;
}
