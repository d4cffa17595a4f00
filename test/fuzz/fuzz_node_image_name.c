/* An image's name and a list of registries, one a line. */
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "oci/image_grants.h"
#include "runtime/image_name.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *name cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *allowed cc_cleanup(cc_free_p) = fuzz_line(&input);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_prepared prepared;
    struct cc_image_ref ref, again;
    struct cc_image_grants list;

    if (vk_prepared_parse(name, &prepared))
        fuzz_require(vk_image_is_reserved(name) && cc_text_equal(vk_prepared_name(&prepared, &arena), name));
    if (cc_image_ref_parse(name, &arena, &ref, NULL) != 0)
        return 0;
    const char *full = cc_image_ref_format(&ref, &arena);

    fuzz_require(!strpbrk(full, "?#%\\ ") && !strpbrk(ref.host, "/@") && !strstr(ref.repository, ".."));
    fuzz_require(vk_image_is_reserved(name) || !cc_text_ends_with(ref.repository, "/" VK_PREPARED_REPOSITORY));
    if (strlen(full) <= CC_IMAGE_NAME_BYTES_MAX)
        fuzz_require(cc_image_ref_parse(full, &arena, &again, NULL) == 0 &&
                     cc_text_equal(cc_image_ref_format(&again, &arena), full));
    if (cc_image_grants_parse(allowed, &arena, &list, NULL) != 0)
        return 0;
    if (cc_image_grants_open(&list, "team", &ref, "localhost", 80))
        fuzz_require(cc_text_contains_fold(allowed, "localhost"));
    if (cc_text_starts_with(full, "own.example/namespaces/other/") &&
        cc_image_is_given(&list, &(struct cc_registry_base){.host = "own.example", .path = ""}, "team", &ref))
        fuzz_require(cc_text_contains(allowed, "/namespaces"));
    return 0;
}
