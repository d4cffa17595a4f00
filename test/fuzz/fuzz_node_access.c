/* A list, a namespace and a value, one a line: no list opens loopback, and a name has only the namespace that it
 * begins with. */
#include <arpa/inet.h>

#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "meta/vm_name_hash.h"
#include "network/ip_address.h"
#include "provider/state/access.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *list cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *namespace cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *value cc_cleanup(cc_free_p) = fuzz_line(&input);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct vk_grants grants = {list, list, list, list, list, list};
    const char *owner = cc_vm_name_namespace(vk_name_of_snapshot(value, &arena), &arena);
    char text[INET6_ADDRSTRLEN];
    struct in6_addr address;

    if (vk_access_grants_address(&grants, namespace, value)) {
        fuzz_require(vk_ip_parse(value, &address) && !IN6_IS_ADDR_LOOPBACK(&address));
        fuzz_require(!cc_text_starts_with(vk_ip_format(&address, text), "127.") && vk_ip_is_in(text, value));
    }
    fuzz_require(!owner || cc_text_contains(value, cc_arena_printf(&arena, VK_VM_PREFIX "%s-", owner)));
    fuzz_require(!vk_access_grants_name(&grants, namespace, value) || !owner || cc_text_contains(list, value));
    fuzz_require(!vk_access_grants_directory(&grants, namespace, value) || !*value || *value == '/');
    if (cc_text_contains(value, "://") && vk_access_check_image(&grants, namespace, value, NULL) == 0)
        fuzz_require(cc_text_contains(list, "://") || cc_text_contains(list, "*"));
    return 0;
}
