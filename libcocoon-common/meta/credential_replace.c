#include "meta/credential_replace.h"

#include "base/json.h"
#include "base/text.h"
#include "meta/egress.h"

static json_t *credential_of(const json_t *domains, const char *name) {
    for (size_t i = 0; i < json_array_size(domains); i++)
        if (cc_text_equal(cc_json_text(json_array_get(domains, i), "name"), name))
            return json_object_get(json_array_get(domains, i), "credential");
    return NULL;
}

const char *cc_credentials_replace(json_t *egress, const struct cc_strmap *secrets) {
    for (size_t i = 0; i < secrets->count; i++) {
        json_t *credential = credential_of(json_object_get(egress, "domains"), secrets->items[i].key);

        if (!json_is_object(credential))
            return secrets->items[i].key;
        cc_json_set_text(credential, "secretName", secrets->items[i].value);
    }
    return NULL;
}

json_t *cc_domains_entry(json_t *domains, const char *name) {
    for (size_t i = 0; i < json_array_size(domains); i++)
        if (cc_text_equal(cc_json_text(json_array_get(domains, i), "name"), name))
            return json_array_get(domains, i);
    cc_json_append_new(domains, json_pack("{s:s}", "name", name));
    return json_array_get(domains, json_array_size(domains) - 1);
}

void cc_credential_put(json_t *spec, const char *domain, const char *secret_name) {
    if (!cc_json_path(spec, "egress", "domains", NULL))
        cc_json_set_new(spec, "egress", json_pack("{s:[]}", "domains"));
    cc_json_set_new(cc_domains_entry(cc_json_path(spec, "egress", "domains", NULL), domain), "credential",
                    json_pack("{s:s}", "secretName", secret_name));
}

bool cc_credentials_are_replaced(const char *egress, const struct cc_strmap *secrets) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress list;

    cc_ignore(cc_egress_parse(egress, &arena, &list, NULL), "an invalid entry names no credential");
    for (size_t i = 0; i < secrets->count; i++)
        if (!cc_text_equal(cc_egress_secret_of(&list, secrets->items[i].key), secrets->items[i].value))
            return false;
    return true;
}

bool cc_credentials_conflict(const char *egress, const struct cc_strmap *secrets) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress list = {0};

    if (secrets->count > 0)
        cc_ignore(cc_egress_parse(egress, &arena, &list, NULL), "an invalid entry names no credential");
    for (size_t i = 0; i < secrets->count; i++) {
        const char *named = cc_egress_secret_of(&list, secrets->items[i].key);

        if (named && !cc_text_equal(named, secrets->items[i].value))
            return true;
    }
    return false;
}
