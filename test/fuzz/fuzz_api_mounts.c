/* Fuzzes a list of mounts. An accepted one has bounded paths that cannot leave their root, and survives encoding. */
#include "api/mounts.h"
#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts, again;

    if (cc_mounts_parse(text, &arena, &mounts, &(struct cc_err){0}) != 0)
        return 0;
    for (const struct cc_mount *mount = mounts.items; mount < mounts.items + mounts.count; mount++) {
        fuzz_require(*mount->mount_path == '/' && strlen(mount->mount_path) <= CC_MOUNT_PATH_BYTES_MAX);
        fuzz_require(*mount->sub_path != '/' && strlen(mount->sub_path) <= CC_MOUNT_PATH_BYTES_MAX);
        fuzz_require(!strstr(cc_arena_printf(&arena, "%s/%s/", mount->mount_path, mount->sub_path), "/../"));
    }
    const char *canonical = cc_mounts_canonical(text, &arena);

    fuzz_require(cc_mounts_parse(canonical, &arena, &again, NULL) == 0 && again.count == mounts.count);
    fuzz_require(cc_text_equal(cc_mounts_encode(&again, &arena), canonical));
    return 0;
}
