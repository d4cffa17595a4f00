/* Fuzzes the request for a reboot, the set's record and a guest's sizes. An accepted request has valid sizes, and the
 * other two are unchanged after they are encoded and parsed again. */
#include <string.h>

#include "api/pod_requests.h"
#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "guest/reboot.h"

static struct op_reboot parse_record(const char *text, struct cc_arena *arena) {
    struct cc_cocoonset set = {.base.meta.uid = "uid"};

    cc_strmap_set(&set.base.meta.annotations, arena, CC_KEY_REBOOT, text);
    return op_reboot_of(&set, arena);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct op_sizes present = {{"2", "500m"}, {"1Gi", ""}, "", ""};
    struct op_reboot_request request;

    if (op_reboot_request_parse(text, &arena, &request, &(struct cc_err){0}) == 0) {
        struct op_sizes next = op_sizes_requested(present, &request);

        fuzz_require(*request.id && cc_name_is_label_value(request.id));
        fuzz_require(cc_amount_of("memory", next.memory.limit) > 0);
        fuzz_require(cc_amount_of("cpu", next.cpu.request) <= cc_amount_of("cpu", next.cpu.limit));
        json_decref(op_sizes_patch(present, next));
    }
    struct op_sizes listed = op_sizes_parse(text, &arena);
    const char *encoded = op_sizes_encode(listed, &arena);

    fuzz_require(!listed.storage || cc_text_equal(op_sizes_encode(op_sizes_parse(encoded, &arena), &arena), encoded));
    struct op_reboot record = parse_record(text, &arena);
    const char *written = op_reboot_encode(&record, "uid", &arena);
    struct op_reboot again = parse_record(written, &arena);

    fuzz_require(!op_reboot_is_active(&record) || record.previous.storage);
    fuzz_require(strlen(written) > OP_REBOOT_RECORD_BYTES_MAX ||
                 strcmp(op_reboot_encode(&again, "uid", &arena), written) == 0);
    return 0;
}
