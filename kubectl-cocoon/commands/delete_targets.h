/* Finds what the names or the selector of `delete` stand for. */
#ifndef KC_COMMANDS_DELETE_TARGETS_H
#define KC_COMMANDS_DELETE_TARGETS_H

#include "cluster/context.h"

/* Its strings are in the app's arena. */
struct kc_target {
    const struct cc_kube_resource *resource; /* of a claim, a set or a snapshot */
    const char *name, *uid;
    const char *set_name, *set_uid; /* of a sandbox; NULL = it has no set */
    bool keeps_latest;              /* that set's snapshotPolicy */
    struct cc_strlist tags;         /* "<vm>:<tag>" of the guests without a CocoonSnapshot that go with that set */
    const char *label;              /* of a build that has other names too: only this label is removed */
    struct cc_err error;            /* why the name stands for nothing; then only the name is set */
};
struct kc_targets {
    struct kc_target *items; /* each object occurs once */
    size_t count, capacity;
};

/* *ret must be zeroed, and the caller kc_targets_done()s it. Errors are those of a list, and CANCELED. */
CC_YIELDS CC_MUST_USE int kc_targets_find(struct kc_app *app, struct kc_targets *ret, struct cc_err *err);
void kc_targets_done(struct kc_targets *targets);

#endif
