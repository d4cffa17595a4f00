#include "args/domains.h"

#include <ctype.h>
#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/credential_replace.h"

struct destination {
    const char *name;
    int32_t port; /* 0 = not given */
};

static bool parse_destination(const char *text, struct cc_arena *arena, struct destination *ret) {
    size_t length = strcspn(text, ":");
    char *name = cc_arena_strndup(arena, text, length - (length > 0 && text[length - 1] == '.'));

    for (char *at = name; *at; at++)
        *at = (char)tolower((unsigned char)*at);
    const char *dot = strrchr(name, '.');

    *ret = (struct destination){.name = name};
    /* An address ends in a number. */
    return cc_egress_name_is_valid(name + (cc_text_starts_with(name, "*.") ? 2 : 0)) && !strchr(name, '_') &&
           strlen(name) <= CC_EGRESS_NAME_BYTES_MAX && islower((unsigned char)(dot ? dot[1] : name[0])) &&
           (!text[length] || cc_parse_int32(text + length + 1, 1, UINT16_MAX, &ret->port));
}

/* Keeps the ports sorted and unique, and returns their number. */
static size_t add_port(json_t *entry, int32_t port) {
    if (!cc_json_member(entry, "ports"))
        cc_json_set_new(entry, "ports", json_array());
    json_t *ports = cc_json_member(entry, "ports");
    size_t at = 0;

    while (at < json_array_size(ports) && json_integer_value(json_array_get(ports, at)) < port)
        at++;
    if (json_integer_value(json_array_get(ports, at)) != port)
        json_array_insert_new(ports, at, json_integer(port));
    return json_array_size(ports);
}

int kc_domains_parse(const struct kc_credential_arguments *given, json_t **ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *domains cc_cleanup(cc_json_decref_p) = json_array();
    struct destination found[KC_DOMAINS_MAX];
    struct cc_strlist with_ports = {0};

    for (int i = 0; i < given->domain_count; i++) {
        if (!parse_destination(given->domains[i], &arena, &found[i]))
            return cc_err_set(err, CC_INVALID,
                              "--domain: expected one name, without a scheme, path or address, such as "
                              "api.example.com, '*.example.com' or db.example.com:5432");
        if (found[i].port > 0)
            cc_strlist_add(&with_ports, &arena, found[i].name);
    }
    for (int i = 0; i < given->domain_count; i++) {
        json_t *entry = cc_domains_entry(domains, found[i].name);

        if (cc_strlist_has(&with_ports, found[i].name) &&
            add_port(entry, found[i].port > 0 ? found[i].port : CC_EGRESS_DEFAULT_PORT) > CC_EGRESS_PORTS_MAX)
            return cc_err_set(err, CC_INVALID, "--domain: %s has more than %d ports", found[i].name,
                              CC_EGRESS_PORTS_MAX);
    }
    *ret = json_incref(domains);
    return 0;
}
