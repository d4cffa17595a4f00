/* The annotation that reports the delivery of a pod's variables: what is accepted is bounded, and is written the same
 * way each time. A report that changed by being read would be published again by every attempt. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/env_report.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_env_report report, again;

    cc_env_report_parse(text, &arena, &report);
    fuzz_require(*report.reason && strlen(report.reason) <= 64 && strlen(report.message) <= CC_ENV_MESSAGE_BYTES);
    const char *written = cc_env_report_encode(&report, &arena);

    fuzz_require(cc_env_report_parse(written, &arena, &again));
    fuzz_require(strcmp(written, cc_env_report_encode(&again, &arena)) == 0 && again.file == report.file);
    /* Any bytes may be a message or an id. */
    report = (struct cc_env_report){.reason = CC_ENV_DELIVERED, .message = text, .vm_id = text, .started = text};
    fuzz_require(cc_env_report_parse(cc_env_report_encode(&report, &arena), &arena, &again));
    return 0;
}
