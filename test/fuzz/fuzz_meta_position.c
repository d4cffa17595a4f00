/* The position annotation of a manifest: what is accepted reads the same after it was written again. */
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/position.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap annotations = {0};

    cc_strmap_set(&annotations, &arena, CC_ANNOTATION_POSITION, text);
    struct cc_position position = cc_position_of_manifest(&annotations);

    cc_position_apply(&position, &annotations, &arena);
    struct cc_position again = cc_position_of_manifest(&annotations);

    fuzz_require(position.stage == again.stage && cc_epoch_compare(position.epoch, again.epoch) == 0);
    fuzz_require(position.pod_created_unix_s == again.pod_created_unix_s &&
                 strcmp(position.pod_uid, again.pod_uid) == 0);
    struct cc_memory_id id = {0};

    cc_strmap_set(&annotations, &arena, CC_ANNOTATION_REPLACES, text);
    cc_memory_id_of_manifest(&annotations, &id);
    fuzz_require(id.outdated_at.save == 0); /* it is no copy */
    return 0;
}
