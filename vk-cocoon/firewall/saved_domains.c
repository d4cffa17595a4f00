#include "firewall/saved_domains.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"

static void append(json_t *array, uint32_t address, json_t *take_detail, int64_t left_ms) {
    int64_t seconds = (left_ms < VK_RESOLVED_TIMEOUT_MS ? left_ms : VK_RESOLVED_TIMEOUT_MS) / 1000;

    if (seconds > 0)
        cc_json_append_new(array, json_pack("[IOI]", (json_int_t)address, take_detail, (json_int_t)seconds));
    json_decref(take_detail);
}

char *vk_domains_save(const struct vk_domains *domains, struct cc_mono when) {
    json_t *document cc_cleanup(cc_json_decref_p) = json_object();
    json_t *open = json_array(), *names = json_array();

    cc_json_set_text(document, "list", domains->list);
    cc_json_set_new(document, "open", open);
    cc_json_set_new(document, "names", names);
    for (size_t i = 0; i < domains->count; i++) {
        const struct vk_domain_address *known = &domains->addresses[i];

        append(open, known->target.address, json_integer(known->target.port), cc_mono_diff_ms(known->expires, when));
    }
    for (size_t i = 0; i < domains->name_count; i++) {
        const struct vk_domain_name *known = &domains->names[i];

        append(names, known->address, json_string(known->name),
               cc_mono_diff_ms(known->resolved, when) + VK_RESOLVED_TIMEOUT_MS);
    }
    return json_array_size(open) > 0 ? cc_json_dump(document) : NULL;
}

struct item {
    uint32_t address;
    const json_t *detail;
    int64_t left_ms;
};

static bool read_item(const json_t *value, const struct cc_addresses *private, struct item *ret) {
    json_int_t address = json_integer_value(json_array_get(value, 0));
    json_int_t seconds = json_integer_value(json_array_get(value, 2));

    if (address <= 0 || address > UINT32_MAX || cc_addresses_contain(private, (uint32_t)address) || seconds <= 0 ||
        seconds > VK_RESOLVED_TIMEOUT_S)
        return false;
    *ret = (struct item){(uint32_t)address, json_array_get(value, 1), seconds * 1000};
    return true;
}

static bool has_port(const struct cc_egress *list, json_int_t port) {
    for (size_t i = 0; i < list->count; i++) {
        for (size_t k = 0; k < list->domains[i].port_count; k++) {
            if (list->domains[i].ports[k] == port)
                return true;
        }
    }
    return false;
}

static void read_document(const json_t *document, const struct cc_addresses *private, struct cc_mono now,
                          struct vk_domains *into) {
    const json_t *open = cc_json_member(document, "open"), *names = cc_json_member(document, "names");
    struct item item;

    vk_domains_set_list(into, "", cc_text_or(cc_json_text(document, "list"), ""));
    for (size_t i = 0; i < json_array_size(open) && i < VK_RESOLVED_MAX; i++) {
        if (read_item(json_array_get(open, i), private, &item) &&
            has_port(&into->parsed, json_integer_value(item.detail)))
            vk_domains_add(into, (struct vk_resolved){item.address, (uint16_t)json_integer_value(item.detail)}, now,
                           item.left_ms);
    }
    for (size_t i = 0; i < json_array_size(names) && i < VK_RESOLVED_MAX; i++) {
        if (read_item(json_array_get(names, i), private, &item) && json_is_string(item.detail) &&
            cc_egress_allows(&into->parsed, json_string_value(item.detail)))
            vk_domains_add_name(into, json_string_value(item.detail), item.address,
                                cc_mono_add_ms(now, item.left_ms - VK_RESOLVED_TIMEOUT_MS));
    }
}

int vk_domains_restore(struct vk_domains *domains, const char *document, const struct cc_addresses *private,
                       struct cc_mono now, struct cc_err *err) {
    struct vk_domains saved cc_cleanup(vk_domains_done) = {0};
    json_t *root cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_json_parse(document, strlen(document), VK_SAVED_DOMAINS_BYTES_MAX, &root, err);

    if (rc != 0)
        return rc;
    read_document(root, private, now, &saved);
    vk_domains_set_list(&saved, "", domains->list);
    for (size_t i = 0; i < saved.count; i++)
        vk_domains_add(domains, saved.addresses[i].target, now, cc_mono_diff_ms(saved.addresses[i].expires, now));
    for (size_t i = 0; i < saved.name_count; i++)
        vk_domains_add_name(domains, saved.names[i].name, saved.names[i].address, saved.names[i].resolved);
    return 0;
}
