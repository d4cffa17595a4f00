/* What the controller remembers of a set between reconciles, in memory only. It makes reports more exact, keeps them
 * from repeating, and saves requests; an operator that has lost it takes the slow way. A set has an entry only once
 * there is something to remember, and loses it when it is deleted. No function yields. */
#ifndef OP_COCOONSET_PASS_NOTES_H
#define OP_COCOONSET_PASS_NOTES_H

#include "api/cocoonset.h"
#include "kube/watch_cache.h"
#include "store/pins.h"

struct op_departed_pod {
    const struct cc_pod *pod; /* its last version; a reference */
    bool is_read;             /* a reconcile has taken its loss and its state */
};

/* A pod that this process has found alive at the server, by asking it to hibernate or by deleting it. */
struct op_witness {
    char *name, *uid;   /* NULL = there is none */
    char *version;      /* the newest that was known then; NULL = it was deleted */
    int64_t generation; /* of the set */
};

struct op_set_notes {
    struct op_witness witness;
    json_t *pins;       /* by VM name, the two digests of the last struct op_pin; NULL = none */
    json_t *damages;    /* by manifest digest, the monotonic time in ns when it was first found damaged; NULL = none */
    json_t *uncreated;  /* its keys are the pods of op_notes_set_uncreated; NULL = none */
    json_t *full_nodes; /* of placement.c: by pod and node, when the pod left it for lack of memory; NULL = none */
    json_t *programs;   /* by name, cc_kept_program_record of each agent's last pod that is gone; NULL = none */
    /* Managed pods that are gone, the latest of each name. */
    struct op_departed_pod *departed;
    size_t departed_count;
    struct cc_mono next_plain_warning;
    struct cc_mono failure_shown;    /* when the status last got another error message */
    struct cc_mono resume_requested; /* since when a hibernated pod waits for its node; 0 = none does */
    struct cc_mono write_timed_out;  /* when a write to one of its tags last did; 0 = none has */
    struct cc_mono delete_timed_out; /* the same of the clean-up after a resume, until its effect is checked */
    struct cc_mono marked_since;     /* when a reconcile first began with OP_KEY_PENDING_TAG_WRITE; 0 = it is absent */
    struct cc_mono latest_free_at;   /* when the wait of meta/pending_save.h ends; 0 = it has not begun */
    struct cc_mono pin_sweep_due;    /* see late_pins.h; 0 = none is pending */
    struct cc_mono reboot_stalled;   /* when the present stage of a reboot first failed; 0 = it has not */
    bool is_new;                     /* this process has added its finalizer; noted only before takeover_ends */
    bool is_namespace_confirmed;     /* by new_sets.c, before the set had a status */
    bool is_searched;                /* see memory/unlisted.h */
    bool has_displaced_pin;          /* this process has requested a copy of one, which the cache may lack */
    bool has_refused_pod;            /* the API server has forbidden the last create of one */
    bool knows_checkpoints;          /* the cache has once agreed with the server about them */
};

/* All zero is an empty one. */
struct op_notes {
    struct op_notes_entry *entries;
    const struct cc_cache *sets, *pods;
};
/* Follows deletions in both caches. Before cc_cache_start; they must be freed before op_notes_done. */
void op_notes_watch(struct op_notes *notes, struct cc_cache *sets, struct cc_cache *pods);
void op_notes_done(struct op_notes *notes);

/* Both results are valid until the next yield. NULL: nothing is remembered. */
struct op_set_notes *op_notes_find(const struct op_notes *notes, const struct cc_cocoonset *set);
/* Finds or adds. NULL: the set has been deleted. */
struct op_set_notes *op_notes_put(struct op_notes *notes, const struct cc_cocoonset *set);
/* Releases departed[index]; the last one takes its place. */
void op_notes_forget_departed(struct op_set_notes *set_notes, size_t index);

/* After a successful request for that pod. */
void op_notes_set_witness(struct op_notes *notes, const struct cc_cocoonset *set, const struct cc_pod *pod,
                          bool is_deleted);
/* For a change that the witness cannot vouch for, such as a pod that is created. */
void op_notes_forget_witness(struct op_notes *notes, const struct cc_cocoonset *set);
/* True when the watch has since shown a later version of the witness, or its removal. A watch delivers changes in
 * order, so the cache then has every pod that a LIST at the time of that request would have returned. Forgets it. */
bool op_notes_take_witness(struct op_notes *notes, const struct cc_cocoonset *set);

void op_notes_put_pin(struct op_notes *notes, const struct cc_cocoonset *set, const char *vm_name,
                      const struct op_pin *pin);
/* Forgets it. All zero = none. */
struct op_pin op_notes_take_pin(struct op_notes *notes, const struct cc_cocoonset *set, const char *vm_name);

/* is_uncreated: the last attempt has marked the guest OP_MEMORY_CREATING, and has certainly created no pod. The mark
 * may stay in the set nevertheless, because an edit of the set makes the write that takes it back fail. */
void op_notes_set_uncreated(struct op_notes *notes, const struct cc_cocoonset *set, const char *pod_name,
                            bool is_uncreated);
bool op_notes_is_uncreated(const struct op_notes *notes, const struct cc_cocoonset *set, const char *pod_name);

/* The time since the first call for that damaged manifest. */
int64_t op_notes_damage_age_ms(struct op_set_notes *set_notes, const char *digest);

#endif
