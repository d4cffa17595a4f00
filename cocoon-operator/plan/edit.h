/* The one place that decides what an edit of the spec does to a guest (docs/reference/sets.md#editing-a-set).
 * Only an edit that names another guest rebuilds. A pod keeps the size of its guest until a reboot changes both, so a
 * size that is not applied remains visible as a difference from the spec. Pure.
 *
 * A change of the pod by an admission webhook or a LimitRange does not count as an edit, and neither does another
 * notation of a quantity. An edit during the first boot waits until that boot has ended, which a main agent's node
 * does at once while it pulls the image (meta/outdated_pod.h). An edit is not applied if it would give a macOS guest a
 * new pod, or changes `nodePool` without a registry. A resumed guest may also keep `noDirectIO` after it is turned off.
 */
#ifndef OP_PLAN_EDIT_H
#define OP_PLAN_EDIT_H

#include "plan/view.h"

enum op_pod_edit {
    OP_EDIT_IN_PLACE, /* the pod stays */
    OP_EDIT_NEW_POD,  /* its guest, if it has one, is hibernated and resumes in a new pod */
    OP_EDIT_REBUILD,  /* the pod is deleted; a guest that runs in it is replaced */
};

/* What cocoonset/requests/reboot.h has to do about the size. It records its decision in struct op_reboot_history. */
enum op_size_edit {
    OP_SIZE_SAME,    /* the guest has the size of the spec, or a new guest gets it */
    OP_SIZE_DECIDED, /* nothing: see `obstacle` */
    OP_SIZE_WAITS,   /* until a reboot has ended, or the guest runs */
    OP_SIZE_REBOOT,  /* check the size, and reboot the guest */
    OP_SIZE_NEW_POD, /* check the size, and allow a new pod: only its requests or limits change */
    OP_SIZE_DECLINE, /* record `obstacle` */
};

/* Strings are static, or borrowed from the view. */
struct op_edit {
    enum op_pod_edit pod;
    const char *field; /* that needs a new pod */
    enum op_size_edit size;
    /* For EditNotApplied; all NULL if every edit is applied, or is about to be. */
    const char *kept_field, *obstacle, *remedy;
};
/* guest->owned->pod may be NULL. guest->hold matters only for the result's `size`. */
struct op_edit op_edit_decide(const struct op_view *view, const struct op_guest *guest);

/* The sizes of the spec from which the guest has its size; none if it has no guest, or that is unknown. pod may be
 * NULL.
 */
struct op_sizes op_guest_sizes(const struct op_view *view, const char *pod_name, const struct cc_pod *pod,
                               struct cc_arena *arena);
/* The options of the next pod of a guest that is kept. They are `stated`, without the edits that are not applied. */
struct cc_vm_options op_options_of_kept_guest(const struct op_view *view, const char *pod_name,
                                              const struct cc_vm_options *stated, struct cc_arena *arena);
/* The pod is unmanaged, unscheduled or in the phase Failed, so deleting it ends no VM. */
bool op_pod_has_no_guest(const struct cc_pod *pod);
/* Why no guest of the set can be rebooted; NULL if its main agent can, as far as the spec tells. */
const char *op_reboot_obstacle_of_set(const struct op_view *view);
/* Why the guest that runs in the pod could not boot with the mounts of the spec; NULL if it could, or if none runs.
 * pod may be NULL. */
const char *op_obstacle_to_mounts(const struct cc_cocoonset *set, const struct cc_pod *pod);

#endif
