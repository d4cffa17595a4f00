#include "cocoonset/pass/notes.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <uthash.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/classify.h"
#include "meta/kept_program.h"
#include "meta/vm_spec.h"
#include "plan/predicates.h"

struct op_notes_entry {
    char *uid;
    struct op_set_notes notes;
    UT_hash_handle hh;
};

static struct op_notes_entry *find(const struct op_notes *notes, const char *uid) {
    struct op_notes_entry *entry = NULL;
    HASH_FIND_STR(notes->entries, uid, entry);
    return entry;
}

static void witness_done(struct op_witness *witness) {
    free(witness->name);
    free(witness->uid);
    free(witness->version);
    *witness = (struct op_witness){0};
}

static void drop(struct op_notes *notes, struct op_notes_entry *entry) {
    if (!entry)
        return;
    /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): its neighbours in the table are alive */
    HASH_DEL(notes->entries, entry);
    for (size_t i = 0; i < entry->notes.departed_count; i++)
        cc_pod_unref(entry->notes.departed[i].pod);
    witness_done(&entry->notes.witness);
    json_decref(entry->notes.pins);
    json_decref(entry->notes.damages);
    json_decref(entry->notes.uncreated);
    json_decref(entry->notes.full_nodes);
    json_decref(entry->notes.programs);
    free(entry->notes.departed);
    free(entry->uid);
    free(entry);
}

struct op_set_notes *op_notes_find(const struct op_notes *notes, const struct cc_cocoonset *set) {
    struct op_notes_entry *entry = find(notes, set->base.meta.uid);
    return entry ? &entry->notes : NULL;
}

/* Nothing would drop the entry of a set whose deletion has been seen already. */
static bool is_cached(const struct op_notes *notes, const struct cc_object_meta *meta) {
    const struct cc_object *cached = notes->sets ? cc_cache_get(notes->sets, meta->namespace, meta->name) : NULL;
    bool is_same = cached && cc_text_equal(cached->meta.uid, meta->uid);
    cc_object_unref(cached);
    return is_same;
}

struct op_set_notes *op_notes_put(struct op_notes *notes, const struct cc_cocoonset *set) {
    struct op_set_notes *present = op_notes_find(notes, set);
    if (present || !is_cached(notes, &set->base.meta))
        return present;
    struct op_notes_entry *entry = CC_NEW(struct op_notes_entry);
    entry->uid = cc_xstrdup(set->base.meta.uid);
    HASH_ADD_KEYPTR(hh, notes->entries, entry->uid, strlen(entry->uid), entry);
    return &entry->notes;
}

void op_notes_forget_departed(struct op_set_notes *set_notes, size_t index) {
    cc_pod_unref(set_notes->departed[index].pod);
    set_notes->departed[index] = set_notes->departed[--set_notes->departed_count];
}

void op_notes_set_witness(struct op_notes *notes, const struct cc_cocoonset *set, const struct cc_pod *pod,
                          bool is_deleted) {
    const struct cc_object_meta *meta = &pod->base.meta;
    const struct cc_object *cached = cc_cache_get(notes->pods, meta->namespace, meta->name);
    struct op_set_notes *set_notes = op_notes_put(notes, set);
    /* After a restore of etcd the cache may hold a higher version than the server. */
    bool is_cache_ahead = cached && cc_resource_version_is_newer(cached->meta.resource_version, meta->resource_version);
    const char *version = is_cache_ahead ? cached->meta.resource_version : meta->resource_version;
    if (set_notes) {
        witness_done(&set_notes->witness);
        set_notes->witness = (struct op_witness){.name = cc_xstrdup(meta->name),
                                                 .uid = cc_xstrdup(meta->uid),
                                                 .version = is_deleted ? NULL : cc_xstrdup(version),
                                                 .generation = set->base.meta.generation};
    }
    cc_object_unref(cached);
}

void op_notes_forget_witness(struct op_notes *notes, const struct cc_cocoonset *set) {
    struct op_set_notes *set_notes = op_notes_find(notes, set);
    if (set_notes)
        witness_done(&set_notes->witness);
}

bool op_notes_take_witness(struct op_notes *notes, const struct cc_cocoonset *set) {
    struct op_set_notes *set_notes = op_notes_find(notes, set);
    if (!set_notes || !set_notes->witness.name)
        return false;
    struct op_witness *witness = &set_notes->witness;
    const struct cc_object *cached = cc_cache_get(notes->pods, set->base.meta.namespace, witness->name);
    bool is_present = cached && cc_text_equal(cached->meta.uid, witness->uid);
    bool has_changed = is_present && witness->version &&
                       cc_resource_version_is_newer(cached->meta.resource_version, witness->version) &&
                       cc_cache_has_reached(notes->pods, cached->meta.resource_version);
    bool is_proof = witness->generation == set->base.meta.generation && (witness->version ? has_changed : !is_present);
    cc_object_unref(cached);
    witness_done(witness);
    return is_proof;
}

/* This outlasts `departed`, since a hibernated guest can be discarded long after its pod has gone. */
static void note_program(struct op_set_notes *set_notes, const struct cc_pod *pod) {
    if (cc_text_equal(cc_strmap_text(&pod->base.meta.labels, CC_KEY_ROLE), CC_ROLE_TOOLBOX))
        return;
    if (!set_notes->programs)
        set_notes->programs = json_object();
    cc_json_set_new(set_notes->programs, pod->base.meta.name, cc_kept_program_record(pod));
}

static void add_departed(struct op_set_notes *set_notes, const struct cc_pod *pod) {
    note_program(set_notes, pod);
    for (size_t i = set_notes->departed_count; i-- > 0;)
        if (cc_text_equal(set_notes->departed[i].pod->base.meta.name, pod->base.meta.name))
            op_notes_forget_departed(set_notes, i);
    set_notes->departed =
        cc_xrealloc(set_notes->departed, (set_notes->departed_count + 1) * sizeof *set_notes->departed);
    set_notes->departed[set_notes->departed_count++] = (struct op_departed_pod){.pod = cc_pod_ref(pod)};
}

static bool is_gone(const struct cc_object *before, const struct cc_object *after) {
    return before && (!after || !cc_text_equal(before->meta.uid, after->meta.uid));
}

CC_NO_YIELD static void on_pod(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_notes *notes = (struct op_notes *)ctx;
    (void)initial;
    if (!is_gone(before, after))
        return;
    const struct cc_pod *pod = cc_pod_of(before);
    const char *set_name = op_pod_set_name(pod);
    if (!set_name || !cc_pod_is_managed(pod))
        return;
    const struct cc_object *set = cc_cache_get(notes->sets, before->meta.namespace, set_name);
    /* A deletion records the pods that it deletes itself. */
    if (set && (!cc_object_is_deleting(&set->meta) || cc_pod_is_hibernated_by_eviction(pod)) &&
        op_pod_is_owned(cc_cocoonset_of(set), pod))
        add_departed(op_notes_put(notes, cc_cocoonset_of(set)), pod);
    cc_object_unref(set);
}

CC_NO_YIELD static void on_set(void *ctx, const struct cc_object *before, const struct cc_object *after, bool initial) {
    struct op_notes *notes = (struct op_notes *)ctx;
    (void)initial;
    if (is_gone(before, after))
        drop(notes, find(notes, before->meta.uid));
}

void op_notes_watch(struct op_notes *notes, struct cc_cache *sets, struct cc_cache *pods) {
    notes->sets = sets;
    notes->pods = pods;
    cc_cache_add_handler(sets, on_set, notes);
    cc_cache_add_handler(pods, on_pod, notes);
}

void op_notes_done(struct op_notes *notes) {
    struct op_notes_entry *entry;
    struct op_notes_entry *next;
    HASH_ITER (hh, notes->entries, entry, next) {
        drop(notes, entry);
    }
}

void op_notes_put_pin(struct op_notes *notes, const struct cc_cocoonset *set, const char *vm_name,
                      const struct op_pin *pin) {
    struct op_set_notes *of_set = op_notes_put(notes, set);
    if (of_set && !of_set->pins)
        of_set->pins = json_object();
    if (of_set)
        cc_json_set_new(of_set->pins, vm_name, json_pack("[ss]", pin->digest, pin->pinned));
}

struct op_pin op_notes_take_pin(struct op_notes *notes, const struct cc_cocoonset *set, const char *vm_name) {
    struct op_set_notes *of_set = op_notes_find(notes, set);
    const json_t *digests = of_set ? json_object_get(of_set->pins, vm_name) : NULL;
    struct op_pin pin = {0};
    if (!digests)
        return pin;
    snprintf(pin.digest, sizeof pin.digest, "%s", json_string_value(json_array_get(digests, 0)));
    snprintf(pin.pinned, sizeof pin.pinned, "%s", json_string_value(json_array_get(digests, 1)));
    json_object_del(of_set->pins, vm_name);
    return pin;
}

void op_notes_set_uncreated(struct op_notes *notes, const struct cc_cocoonset *set, const char *pod_name,
                            bool is_uncreated) {
    struct op_set_notes *of_set = is_uncreated ? op_notes_put(notes, set) : op_notes_find(notes, set);
    if (!of_set)
        return;
    if (!is_uncreated) {
        json_object_del(of_set->uncreated, pod_name);
        return;
    }
    if (!of_set->uncreated)
        of_set->uncreated = json_object();
    cc_json_set_new(of_set->uncreated, pod_name, json_true());
}

bool op_notes_is_uncreated(const struct op_notes *notes, const struct cc_cocoonset *set, const char *pod_name) {
    const struct op_set_notes *of_set = op_notes_find(notes, set);
    return of_set && json_object_get(of_set->uncreated, pod_name);
}

int64_t op_notes_damage_age_ms(struct op_set_notes *set_notes, const char *digest) {
    if (!set_notes->damages)
        set_notes->damages = json_object();
    if (!json_object_get(set_notes->damages, digest))
        cc_json_set_new(set_notes->damages, digest, json_integer(cc_now_mono().ns));
    struct cc_mono found = {.ns = json_integer_value(json_object_get(set_notes->damages, digest))};
    return cc_mono_diff_ms(cc_now_mono(), found);
}
