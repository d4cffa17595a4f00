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
    if (json_object_size(entry) != 1U + (ports != NULL) + (json_object_get(entry, "credential") != NULL))
        return "only the fields name, ports and credential are supported";
    *ret = (struct cc_egress_domain){cc_arena_strdup(arena, name), {CC_EGRESS_DEFAULT_PORT}, 1, NULL};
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

/* For the entry that follows `earlier`. Returns what is wrong, or NULL. */
static const char *read_credential(const json_t *credential, const struct cc_egress *earlier, struct cc_arena *arena,
                                   struct cc_egress_domain *domain) {
    const char *secret_name = cc_text_or(cc_json_text(credential, "secretName"), "");
    size_t count = 0;

    if (json_object_size(credential) != 1 || !cc_name_is_dns1123_subdomain(secret_name) ||
        strlen(secret_name) != json_string_length(json_object_get(credential, "secretName")))
        return "credential must have one field, secretName, with the name of a Secret";
    if (domain->name[0] == '*' || !cc_egress_domain_has_https(domain))
        return "a credential needs an exact name and port 443";
    for (size_t i = 0; i < earlier->count; i++)
        count += earlier->domains[i].secret_name != NULL;
    if (count == CC_EGRESS_CREDENTIALS_MAX || cc_egress_secret_of(earlier, domain->name))
        return "a name may have one credential, and a list 16";
    domain->secret_name = cc_arena_strdup(arena, secret_name);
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
        const json_t *entry = json_array_get(domains, i), *credential = json_object_get(entry, "credential");
        const char *problem = read_domain(entry, arena, &ret->domains[ret->count]);
        if (!problem && credential)
            problem = read_credential(credential, ret, arena, &ret->domains[ret->count]);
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

bool cc_egress_domain_has_https(const struct cc_egress_domain *domain) {
    for (size_t i = 0; i < domain->port_count; i++) {
        if (domain->ports[i] == CC_EGRESS_DEFAULT_PORT)
            return true;
    }
    return false;
}

bool cc_egress_allows(const struct cc_egress *egress, const char *name) {
    for (size_t i = 0; i < egress->count; i++)
        if (cc_egress_domain_matches(&egress->domains[i], name))
            return true;
    return false;
}

const char *cc_egress_secret_of(const struct cc_egress *egress, const char *name) {
    for (size_t i = 0; i < egress->count; i++)
        if (egress->domains[i].secret_name && cc_text_equal(egress->domains[i].name, name))
            return egress->domains[i].secret_name;
    return NULL;
}

bool cc_egress_has_credentials(const char *annotation) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress egress;

    if (cc_text_is_empty(annotation))
        return false;
    cc_ignore(cc_egress_parse(annotation, &arena, &egress, NULL), "an invalid entry names no credential");
    for (size_t i = 0; i < egress.count; i++)
        if (egress.domains[i].secret_name)
            return true;
    return false;
}
