/* A domain list, then a snapshot's open addresses: they open only public addresses at listed ports, for a bounded time,
 * and as many again after another snapshot. */
#include "base/alloc.h"
#include "firewall/saved_domains.h"
#include "fuzz/fuzz.h"

static bool has_port(const struct cc_egress *list, uint16_t port) {
    bool is_found = false;

    for (size_t i = 0; i < list->count; i++) {
        for (size_t k = 0; k < list->domains[i].port_count; k++)
            is_found |= list->domains[i].ports[k] == port;
    }
    return is_found;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *list cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *document cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct vk_domains domains cc_cleanup(vk_domains_done) = {0}, next cc_cleanup(vk_domains_done) = {0};
    struct cc_address_builder builder = {0};
    struct cc_mono now = {0};
    struct cc_err err = {0};

    cc_addresses_add(&builder, 0, INT32_MAX);
    const struct cc_addresses *private cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    vk_domains_set_list(&domains, "vm", list);
    fuzz_require_error(vk_domains_restore(&domains, document, private, now, &err), &err);
    fuzz_require(domains.count <= VK_RESOLVED_MAX && domains.name_count <= VK_RESOLVED_MAX);
    for (size_t i = 0; i < domains.count; i++) {
        const struct vk_domain_address *open = &domains.addresses[i];

        fuzz_require(open->target.address > INT32_MAX && has_port(&domains.parsed, open->target.port));
        fuzz_require(cc_mono_diff_ms(open->expires, now) <= VK_RESOLVED_TIMEOUT_MS);
    }
    for (size_t i = 0; i < domains.name_count; i++)
        fuzz_require(cc_egress_allows(&domains.parsed, domains.names[i].name));
    char *saved cc_cleanup(cc_free_p) = vk_domains_save(&domains, now);

    vk_domains_set_list(&next, "vm", list);
    fuzz_require(!saved || vk_domains_restore(&next, saved, private, now, &err) == 0);
    fuzz_require(next.count == domains.count);
    return 0;
}
