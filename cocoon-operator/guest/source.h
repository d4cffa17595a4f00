/* The one place that chooses the memory of a guest that has no VM (docs/internals/snapshot-record.md). Pure. */
#ifndef OP_GUEST_SOURCE_H
#define OP_GUEST_SOURCE_H

#include "meta/guest_size.h"
#include "meta/position.h"

/* What a manifest says. Strings live in the arena; "" = not recorded. */
struct op_tag {
    bool is_present, has_owner;
    bool is_encrypted;
    struct cc_memory_id id;
    const char *made_from;   /* the digest of the snapshot that it was converted from */
    const char *copied_from; /* the mark of the offer that it is a copy of */
    const char *saved_from;  /* the id of the VM that was saved; may be NULL */
    const char *captured_on; /* of a fork: the node that may have the snapshot in its cache */
    const char *drafted_on;  /* of an eviction: the node that may have a draft of it */
    const char *synced_for;  /* the id of the reboot for which its disk is complete (meta/synced.h); may be NULL */
    struct cc_position position;
    struct cc_wall saved; /* by its node's clock, so only for messages; may be unset */
    struct cc_guest_size size;
    const char *image;
    const char *platform;    /* meta/platform.h, unchecked; may be NULL */
    const char *evicted_pod; /* the UID of the pod whose eviction made the snapshot */
    const char *state_loss;  /* that pod's state-loss annotation */
    const char *refusal;     /* why `user` may not use it (cc_snapshot_owner_refusal); NULL = it may */
    bool is_of_namesake;     /* cc_snapshot_is_of_namesake */
    const char *token;       /* of its owner; never for a message */
};

/* A CocoonSnapshot that the guest could start from. A failover offers the guest's :base as a checkpoint. */
struct op_offer {
    enum { OP_OFFER_NONE, OP_OFFER_FORK, OP_OFFER_ROLLBACK, OP_OFFER_CHECKPOINT } kind;
    const char *mark;
    /* Of a checkpoint: */
    const char *supersedes; /* the digest that the tag had when it was taken */
    struct cc_position position;
    bool is_of_lost_vm;     /* that VM has started from it, or has saved it */
    const char *saved_from; /* the id of the lost VM if it has saved it; else NULL */
    const char *unread_for; /* OP_ANNOTATION_UNREAD_FOR of its copy; NULL = its blobs were read */
};

struct op_source_facts {
    struct cc_memory_id recorded;
    bool is_pinned;           /* and no pod has resumed it */
    bool is_restored;         /* the record came with a backup */
    bool is_expected;         /* the reclaim record lists the VM, or a backup of this set has its snapshot */
    bool is_discarded;        /* a user has given the snapshot up */
    bool may_be_removed_late; /* by a request of the operator, so an absent tag is no user's decision */
    const char *image;        /* of the pod to be created; NULL = any fits */
    struct op_offer offer;
    /* :hibernate, the pin and the manifest of the recorded digest, and :latest. NULL = not read. */
    const struct op_tag *tag, *pin, *manifest, *latest;
};

enum op_source {
    OP_SOURCE_READ_TAG, /* these four: add that fact, and ask again */
    OP_SOURCE_READ_PIN,
    OP_SOURCE_READ_MANIFEST,
    OP_SOURCE_READ_LATEST,
    OP_SOURCE_BLOCKED, /* the tag has another owner */
    OP_SOURCE_NONE,
    OP_SOURCE_TAG,
    OP_SOURCE_RECORDED, /* a late write has moved the tag */
    OP_SOURCE_LATEST,
    OP_SOURCE_OFFER,
    OP_SOURCE_OFFER_COPIED, /* the tag has it already */
    OP_SOURCE_OLDER_TAG,    /* these three: state is lost, or may be */
    OP_SOURCE_OTHER_LATEST,
    OP_SOURCE_GONE,
    OP_SOURCE_TAG_DELETED, /* these three: none, once the snapshot is kept as a CocoonSnapshot and deleted */
    OP_SOURCE_DISCARDED,
    OP_SOURCE_OTHER_IMAGE,
};

/* The manifests are borrowed from the facts. */
struct op_choice {
    enum op_source source;
    enum op_source found;           /* the source, if there were no offer, discard or edit of the image */
    const struct op_tag *stored;    /* the manifest of `found`; :hibernate if that has none */
    const struct op_tag *displaced; /* a pin that may be newer than the source, and is to be kept; or NULL */
};
struct op_choice op_guest_source(const struct op_source_facts *facts);
/* Does this image conflict with the one recorded on the tag? */
bool op_image_conflicts(const char *recorded_image, const char *pod_image);

#endif
