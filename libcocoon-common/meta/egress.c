#include "meta/egress.h"

#include "base/json.h"
#include "base/text.h"

#define LABEL_BYTES_MAX 63

bool cc_egress_name_is_valid(const char *name) {
    if (strlen(name) > CC_EGRESS_NAME_BYTES_MAX)
        return false;
    for (;;) {
        size_t length = strspn(name, "abcdefghijklmnopqrstuvwxyz0123456789-_");
        if (length == 0 || length > LABEL_BYTES_MAX)
            return false;
        if (name[length] != '.')
            return name[length] == '\0';
        name += length + 1;
    }
}

/* Returns what is wrong with the entry, or NULL. */
static const char *read_domain(const json_t *entry, struct cc_arena *arena, struct cc_egress_domain *ret) {
    const char *name = cc_text_or(cc_json_text(entry, "name"), "");
    const json_t *ports = json_object_get(entry, "ports");

    if (strlen(name) != json_string_length(json_object_get(entry, "name")) ||
        !cc_egress_name_is_valid(cc_text_starts_with(name, "*.") ? name + 2 : name))
        return "name must be a lower-case domain name, which may start with \"*.\"";
    /* A field of a later release may narrow the entry. */
    if (json_object_size(entry) != (ports ? 2 : 1))
        return "only the fields name and ports are supported";
    *ret = (struct cc_egress_domain){cc_arena_strdup(arena, name), {CC_EGRESS_DEFAULT_PORT}, 1};
    if (!ports)
        return NULL;
    ret->port_count = json_array_size(ports);
    if (ret->port_count == 0 || ret->port_count > CC_EGRESS_PORTS_MAX)
        return "ports must be a list of 1 to 16 numbers";
    for (size_t i = 0; i < ret->port_count; i++) {
        json_int_t port = json_integer_value(json_array_get(ports, i));
        if (port < 1 || port > UINT16_MAX)
            return "a port must be a number from 1 to 65535";
        ret->ports[i] = (uint16_t)port;
    }
    return NULL;
}

int cc_egress_parse(const char *annotation, struct cc_arena *arena, struct cc_egress *ret, struct cc_err *err) {
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_json_parse(annotation, strlen(annotation), CC_EGRESS_ANNOTATION_BYTES_MAX, &root, NULL);
    const json_t *domains = json_object_get(root, "domains");
    size_t count = json_array_size(domains);

    *ret = (struct cc_egress){0};
    if (rc == CC_LIMIT || count > CC_EGRESS_DOMAINS_MAX)
        return cc_err_set(err, CC_LIMIT, "egress has more than %d domains or %d bytes", CC_EGRESS_DOMAINS_MAX,
                          CC_EGRESS_ANNOTATION_BYTES_MAX);
    if (!json_is_object(root) || json_object_size(root) != (json_is_array(domains) ? 1 : 0))
        return cc_err_set(err, CC_INVALID, "egress must be a JSON object whose only field is the list domains");
    ret->domains = CC_ARENA_ARRAY(arena, struct cc_egress_domain, count);
    for (size_t i = 0; i < count; i++) {
        const char *problem = read_domain(json_array_get(domains, i), arena, &ret->domains[ret->count]);
        if (!problem)
            ret->count++;
        else if (rc == 0)
            rc = cc_err_set(err, CC_INVALID, "egress.domains[%zu]: %s", i, problem);
    }
    return rc;
}

bool cc_egress_domain_matches(const struct cc_egress_domain *domain, const char *name) {
    if (domain->name[0] == '*')
        return cc_text_ends_with(name, domain->name + 1) && cc_egress_name_is_valid(name);
    return cc_text_equal(name, domain->name);
}

bool cc_egress_allows(const struct cc_egress *egress, const char *name) {
    for (size_t i = 0; i < egress->count; i++)
        if (cc_egress_domain_matches(&egress->domains[i], name))
            return true;
    return false;
}
