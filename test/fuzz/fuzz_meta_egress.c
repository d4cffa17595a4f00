/* A name, then a domain list: whatever is kept of the list is valid, and allows only valid names. */
#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "meta/egress.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *name cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *annotation cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_egress list;
    struct cc_err err = {0};
    size_t credentials = 0;

    fuzz_require_error(cc_egress_parse(annotation, &arena, &list, &err), &err);
    fuzz_require(list.count <= CC_EGRESS_DOMAINS_MAX);
    for (size_t i = 0; i < list.count; i++) {
        const struct cc_egress_domain *domain = &list.domains[i];
        bool is_wildcard = cc_text_starts_with(domain->name, "*.");
        fuzz_require(cc_egress_domain_matches(domain, domain->name + (is_wildcard ? 2 : 0)) != is_wildcard);
        fuzz_require(domain->port_count >= 1 && domain->port_count <= CC_EGRESS_PORTS_MAX);
        if (!domain->secret_name)
            continue;
        fuzz_require(!is_wildcard && cc_name_is_dns1123_subdomain(domain->secret_name));
        fuzz_require(cc_egress_secret_of(&list, domain->name) == domain->secret_name);
        credentials++;
    }
    fuzz_require(!cc_egress_allows(&list, name) || cc_egress_name_is_valid(name));
    fuzz_require(credentials <= CC_EGRESS_CREDENTIALS_MAX &&
                 cc_egress_has_credentials(annotation) == (credentials > 0));
    return 0;
}
