/* CocoonSnapshot: docs/internals/snapshot-record.md. Strings are "" when absent. Nothing here yields. */
#ifndef CC_API_COCOONSNAPSHOT_H
#define CC_API_COCOONSNAPSHOT_H

#include "api/pod.h"
#include "kube/object.h"

#define CC_SNAPSHOT_MEMBERS_MAX 256
#define CC_KEY_SNAPSHOT_MEMBERS "cocoonset.cocoonstack.io/members"
#define CC_KEY_SNAPSHOT_CAPTURED "cocoonset.cocoonstack.io/captured"

#define CC_SOURCE_LATEST "Latest" /* spec.source.kind: the :latest tags of the set with that name */

#define CC_SNAPSHOT_PENDING "Pending"
#define CC_SNAPSHOT_READY "Ready"
#define CC_SNAPSHOT_FAILED "Failed"
#define CC_MEMBER_REQUESTED "Requested" /* its node may be writing the tag; the other states are Pending and Ready */

extern const struct cc_kube_resource cc_cocoonsnapshot_resource;

/* One VM of a snapshot. It is stored as <vm_name>:<the snapshot's tag>. */
struct cc_snapshot_member {
    const char *pod_name, *vm_name;
    const char *pod_uid, *vm_id; /* of the guest that is captured */
    const char *source_digest;   /* of the :hibernate manifest that is copied instead */
    const char *state, *digest;
    const char *image, *backend, *os, *snapshot_class;
    int64_t stored_bytes, uploaded_bytes;
    struct cc_wall time; /* of the capture, in whole seconds */
};

/* The capture of the only member, on its host. It is not durable. */
struct cc_local_capture {
    const char *node_name; /* NULL or "" = there is none */
    const char *id;        /* of the local snapshot */
    const char *size;      /* of the guest: meta/guest_size.h */
    bool is_encrypted;     /* its upload would be */
    bool is_upload_requested;
    struct cc_wall time; /* when the operator recorded it */
};

struct cc_cocoonsnapshot_status {
    const char *phase, *tag;
    const char *set_name;     /* of the members; "" for a pod without a set */
    struct cc_wall finished;  /* when it became Ready or Failed */
    struct cc_wall withdrawn; /* when the requests to nodes were taken back */
    struct cc_snapshot_member *members;
    size_t member_count;
    struct cc_condition *conditions;
    size_t condition_count;
    struct cc_local_capture local;
};

/* Annotation CC_KEY_SNAPSHOT_CAPTURED: what a ready snapshot consists of. Backups keep annotations, but neither the UID
 * nor the status. Users can write it, so it is not trusted. */
struct cc_snapshot_captured {
    bool is_present; /* false also when it names another snapshot, from whose manifest it was copied */
    const char *set_name;
    struct cc_snapshot_member *members; /* none when it is malformed */
    size_t member_count;
};

struct cc_cocoonsnapshot {
    struct cc_object base;
    const char *source_kind, *source_name;
    int64_t ttl_seconds; /* -1 = none */
    /* Of annotation CC_KEY_SNAPSHOT_MEMBERS: what the operator has chosen for a snapshot of its own. */
    struct cc_snapshot_member *planned;
    size_t planned_count;
    struct cc_snapshot_captured captured;
    bool had_variables; /* the set or its claim had env or envFrom */
    struct cc_cocoonsnapshot_status status;
    bool allows_local_capture;
};
static inline const struct cc_cocoonsnapshot *cc_cocoonsnapshot_of(const struct cc_object *object) {
    return (const struct cc_cocoonsnapshot *)object;
}
/* INVALID for a spec of the wrong types, unless the object is being deleted. */
int cc_cocoonsnapshot_decode(const json_t *json, struct cc_object **ret, struct cc_err *err);

bool cc_cocoonsnapshot_is_ready(const struct cc_cocoonsnapshot *snapshot);
bool cc_cocoonsnapshot_is_finished(const struct cc_cocoonsnapshot *snapshot);      /* Ready or Failed */
bool cc_snapshot_has_local_capture(const struct cc_cocoonsnapshot_status *status); /* it stays set in any phase */
/* The message of its condition Ready. */
const char *cc_cocoonsnapshot_message(const struct cc_cocoonsnapshot *snapshot);
const char *cc_cocoonsnapshot_reason(const struct cc_cocoonsnapshot *snapshot); /* likewise */
/* A member whose strings are all "". */
struct cc_snapshot_member cc_snapshot_member_empty(void);

/* New references. The status gets readyToUse, creationTime and the sums of the sizes from its other fields. */
json_t *cc_snapshot_members_encode(const struct cc_snapshot_member *members, size_t count);
json_t *cc_cocoonsnapshot_status_encode(const struct cc_cocoonsnapshot_status *status);
/* The text of annotation CC_KEY_SNAPSHOT_CAPTURED for the snapshot of that name. The caller frees it. */
char *cc_snapshot_captured_encode(const char *name, const struct cc_cocoonsnapshot_status *status);

#endif
