/* A user's request for a reboot, and the set's record of the latest one (meta/reboot.h). Users restore both from
 * backups, so each counts only for the set whose UID it has. Pure; results are in the arena. */
#ifndef OP_GUEST_REBOOT_H
#define OP_GUEST_REBOOT_H

#include "guest/sizes.h"
#include "meta/reboot.h"

#define OP_REBOOT_RECORD_BYTES_MAX 32768
#define OP_REBOOT_EDIT_PREFIX "edit-" /* with the generation, the id of a reboot for an edit */

struct op_reboot_request {
    const char *id, *uid;
    int64_t generation;
    const char *cpu, *memory, *storage; /* "" = as in the spec */
};
/* INVALID, with the remedy, for a malformed request. ret->id is then "" unless that field is valid. */
CC_MUST_USE int op_reboot_request_parse(const char *text, struct cc_arena *arena, struct op_reboot_request *ret,
                                        struct cc_err *err);
/* A size replaces both the request and the limit. But a guest that requests less CPU than it may use keeps that request
 * if it fits, and gets the size as its limit. */
struct op_sizes op_sizes_requested(struct op_sizes present, const struct op_reboot_request *request);

enum op_reboot_stage {
    OP_REBOOT_NONE,
    OP_REBOOT_SYNCING,  /* the guest runs, gets its images and its undo, and is asked to stop, sync and hibernate */
    OP_REBOOT_STOPPING, /* its pod goes once it is hibernated */
    OP_REBOOT_BOOTING,  /* a new pod boots that snapshot */
    OP_REBOOT_COMPLETED,
    OP_REBOOT_REFUSED,
    OP_REBOOT_FAILED,
};
/* The part of the record that outlasts each reboot. Sizes are those of op_sizes_encode, and "" = none. */
struct op_reboot_history {
    /* Each edit of the main agent's size is decided once, so that no later edit reboots the guest unexpectedly. */
    const char *decided_sizes;
    const char *obstacle; /* why they are not applied; "" = a new pod applies them without a reboot */
    bool is_unsupported;  /* a requested reboot would be refused as well, whatever its sizes */
    /* The last reboot that has booted, and the number of the pod in which it did (meta/epoch.h). */
    const char *booted_id;
    int32_t booted_pod;
    /* The same number for the last reboot that has changed the sizes, and the sizes before it. */
    int32_t resized_pod;
    const char *resized_from;
    /* The loss (op_loss_key) of the last failover to a state from before a reboot, and the spec's sizes at that time.
     */
    const char *undone_by, *undone_sizes;
};
struct op_reboot {
    enum op_reboot_stage stage;
    const char *id, *reason, *message;
    int64_t generation; /* of the set when the record was last written */
    bool is_synced;
    bool has_resized;         /* the request has changed the sizes in the spec */
    const char *snapshot;     /* the digest that is booted; "" before OP_REBOOT_BOOTING */
    struct op_sizes previous; /* of the guest before; none for a refused request */
    const char *known_loss;   /* op_loss_key of the main agent when the reboot began; "" = unknown */
    const char *undo;         /* the CocoonSnapshot of the guest from before its command was stopped; "" = none */
    const char *undo_vm;      /* the id of the VM for which that has been tried; "" = none */
    struct op_reboot_history history;
};
/* OP_REBOOT_NONE if the annotation is absent, malformed or another set's. No string but previous.storage is NULL. */
struct op_reboot op_reboot_of(const struct cc_cocoonset *set, struct cc_arena *arena);
const char *op_reboot_encode(const struct op_reboot *reboot, const char *set_uid, struct cc_arena *arena);

bool op_reboot_is_active(const struct op_reboot *reboot);
bool op_reboot_is_for_edit(const struct op_reboot *reboot);

#endif
