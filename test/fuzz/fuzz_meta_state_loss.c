/* The state-loss annotation: what is accepted is bounded, and reads the same after it was written again. A loss whose
 * time did not survive that would be reported by every reconcile. */
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/state_loss.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, NULL);
    struct cc_arena arena = {0};
    struct cc_state_loss loss, again;
    char time[CC_RFC3339_BYTES], time_again[CC_RFC3339_BYTES];
    if (cc_state_loss_parse(text, &arena, &loss)) {
        fuzz_require(*loss.cause && strlen(loss.cause) <= 64 && strlen(loss.message) <= CC_STATE_LOSS_MESSAGE_BYTES);
        fuzz_require(cc_state_loss_parse(cc_state_loss_encode(&loss, &arena), &arena, &again));
        fuzz_require(strcmp(loss.cause, again.cause) == 0 && strcmp(loss.message, again.message) == 0);
        fuzz_require(strcmp(cc_rfc3339_seconds(loss.time, time), cc_rfc3339_seconds(again.time, time_again)) == 0);
    }
    /* Any bytes may be a message. */
    loss = (struct cc_state_loss){.time = {CC_NS_PER_S}, .cause = CC_LOSS_VM_GONE, .message = text};
    fuzz_require(cc_state_loss_parse(cc_state_loss_encode(&loss, &arena), &arena, &again));
    cc_arena_done(&arena);
    return 0;
}
