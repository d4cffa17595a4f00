/* The keys of a Secret, each ended by "|"; an empty one is absent. What is accepted is safe to put into a header. */
#include <string.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "fuzz/fuzz.h"
#include "meta/credential_secret.h"
#include "meta/credentials.h"
#include "meta/egress.h"

static void require_line(const char *text, size_t bytes_max) {
    fuzz_require(*text && strlen(text) <= bytes_max);
    for (; *text; text++)
        fuzz_require(*text >= ' ' && *text <= '~');
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const char *const keys[] = {"domains", "header", "value", "username", "password"};
    json_t *secret cc_cleanup(cc_json_decref_p) = json_pack("{s:s, s:{}}", "type", CC_SECRET_TYPE_CREDENTIAL, "data");
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_credential parsed;
    struct cc_err err = {0};

    for (size_t at = 0, start = 0, key = 0; at < size && key < CC_ARRAY_LENGTH(keys); at++) {
        if (data[at] != '|')
            continue;
        char *encoded cc_cleanup(cc_free_p) = cc_base64_encode(data + start, at - start);

        cc_json_set_text_nonempty(cc_json_member(secret, "data"), keys[key++], encoded);
        start = at + 1;
    }
    int rc = cc_credential_parse(secret, &arena, &parsed, &err);

    fuzz_require_error(rc, &err);
    if (rc != 0)
        return 0;
    require_line(parsed.header, CC_CREDENTIAL_HEADER_BYTES_MAX);
    require_line(parsed.value, CC_CREDENTIAL_VALUE_BYTES_MAX);
    fuzz_require(!strpbrk(parsed.header, " :;") && parsed.domains.count + parsed.paths.count >= 1 &&
                 parsed.paths.count <= CC_CREDENTIAL_PATHS_MAX && parsed.domains.count <= CC_EGRESS_DOMAINS_MAX);
    for (size_t i = 0; i < parsed.domains.count; i++)
        fuzz_require(cc_egress_name_is_valid(parsed.domains.items[i]));
    for (size_t i = 0; i < parsed.paths.count; i++) {
        const char *item = parsed.paths.items[i], *star = strchr(item, '*');

        require_line(item, CC_CREDENTIAL_PATHS_BYTES_MAX);
        /* The proxy's admin socket and its map interpret these characters. */
        fuzz_require(!strpbrk(item, " ;\\<|?") && !strstr(item, "/..") && (!star || strcmp(star - 1, "/*") == 0));
    }
    return 0;
}
