/* An annotation and a VM id, one a line: what is accepted as an idle policy or a report of idleness is within its
 * limits, and reads the same when it is written again. */
#include <stdlib.h>

#include "base/alloc.h"
#include "fuzz/fuzz.h"
#include "meta/idle.h"

static void check_policy(const char *text) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_idle_spec policy, again;

    if (!cc_idle_policy_parse(text, &policy))
        return;
    fuzz_require(policy.suspend_after_s >= 1 && policy.suspend_after_s <= CC_DURATION_SECONDS_MAX);
    fuzz_require(policy.cpu_millis >= 0 && policy.network_bytes_per_s >= 0);
    fuzz_require(cc_idle_policy_parse(cc_idle_policy_encode(&policy, &arena), &again));
    fuzz_require(again.suspend_after_s == policy.suspend_after_s && again.cpu_millis == policy.cpu_millis &&
                 again.network_bytes_per_s == policy.network_bytes_per_s);
}

static void check_report(const char *text, const char *vm_id) {
    struct cc_wall since, again;
    bool is_report = cc_idle_report_parse(text, vm_id, &since);

    fuzz_require(is_report == cc_idle_report_parse(text, vm_id, NULL));
    if (!is_report)
        return;
    char *written cc_cleanup(cc_free_p) = cc_idle_report_new(since, vm_id);
    char *other_id cc_cleanup(cc_free_p) = cc_xasprintf("%s0", vm_id);

    fuzz_require(*vm_id && !cc_idle_report_parse(text, other_id, NULL));
    /* A report has whole seconds. */
    fuzz_require(cc_idle_report_parse(written, vm_id, &again));
    fuzz_require(again.ns <= since.ns && since.ns - again.ns < CC_NS_PER_S);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *vm_id cc_cleanup(cc_free_p) = fuzz_line(&input);

    check_policy(text);
    check_report(text, vm_id);
    return 0;
}
