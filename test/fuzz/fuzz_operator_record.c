/* A set's record of snapshots: a digest that was read is safe in a URL, and what was read is written within the limit
 * to a text that reads the same. */
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "guest/record.h"

#define BYTES_MAX 200

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct op_record record cc_cleanup(op_record_done) = {0};
    struct op_record again cc_cleanup(op_record_done) = {0};
    const char *names[] = {"demo-0", "demo-1", "demo-tb"};
    const struct cc_strlist pods = {.items = names, .count = 3};
    op_record_parse(text, "demo", &arena, &record);
    struct op_memory memory = op_record_get(&record, "demo-0");
    fuzz_require(strspn(memory.id.digest, "sh:0123456789abcdef") == strlen(memory.id.digest));
    fuzz_require(memory.id.epoch.pod >= 0 && memory.id.epoch.pod <= CC_EPOCH_MAX);
    fuzz_require(memory.stage <= OP_MEMORY_RESUMING && (*memory.id.digest || memory.stage == OP_MEMORY_SAVED));
    fuzz_require(!*memory.id.digest || cc_is_pin_tag(cc_pin_tag(memory.id.digest, &arena)));
    record.uid = "uid";
    record.key = "ns/demo";
    const char *written = op_record_encode(&record, &pods, BYTES_MAX, &arena);
    if (written) {
        op_record_parse(written, "demo", &arena, &again);
        fuzz_require(strlen(written) <= BYTES_MAX);
        fuzz_require(strcmp(op_record_encode(&again, &pods, BYTES_MAX, &arena), written) == 0);
        fuzz_require(op_record_get(&again, "demo-0").stage == memory.stage);
    }
    for (enum op_memory_stage stage = OP_MEMORY_SAVED; stage <= OP_MEMORY_RESUMING; stage++) {
        op_record_set_stage(&record, "demo-0", stage);
        struct op_memory staged = op_record_get(&record, "demo-0");
        fuzz_require(strcmp(staged.id.digest, memory.id.digest) == 0);
        fuzz_require(staged.stage == (*memory.id.digest ? stage : OP_MEMORY_SAVED));
    }
    return 0;
}
