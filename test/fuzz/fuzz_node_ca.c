/* The CA's Secret, with the input as each of its keys in turn: accepted roots are bounded and hold no private key. */
#include <string.h>

#include "base/alloc.h"
#include "credentials/ca_pem.h"
#include "fuzz/fuzz.h"

static const struct cc_wall NOW = {INT64_C(1800000000) * CC_NS_PER_S};

static void parse(struct vk_ca_pem pem) {
    struct cc_err err = {0};
    struct vk_ca *ca = NULL;
    int rc = vk_ca_parse(&pem, NOW, &ca, &err);

    fuzz_require_error(rc, &err);
    fuzz_require(rc != 0 || (strlen(vk_ca_roots(ca)) <= VK_CA_ROOTS_BYTES_MAX && !strstr(vk_ca_roots(ca), " KEY-")));
    vk_ca_free(ca);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static struct cc_arena arena;
    static struct vk_ca_pem valid;
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);

    if (!valid.key)
        fuzz_require(vk_ca_generate(NOW, &arena, &valid, NULL) == 0);
    char *with_key cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", text, valid.key);

    parse((struct vk_ca_pem){text, valid.key, ""});
    parse((struct vk_ca_pem){valid.certificate, text, ""});
    parse((struct vk_ca_pem){valid.certificate, valid.key, with_key});
    return 0;
}
