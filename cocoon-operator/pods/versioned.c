#include "pods/versioned.h"

#include "api/cocoonset.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/cached_patch.h"
#include "meta/keys.h"

#define ATTEMPTS_MAX 5

struct attempts {
    struct cc_arena arena;
    const char *uid, *version;
    int count;
    json_t *records; /* the annotations that the patch derives from their known values; or NULL */
    const struct cc_strmap *known_records;
    const char *generation; /* of the set's spec from which the patch of a pod derives; or NULL */
};

static void attempts_done(struct attempts *attempts) {
    cc_arena_done(&attempts->arena);
}

static bool are_records_unchanged(const struct attempts *attempts, const json_t *live_annotations) {
    const char *key;
    json_t *value;

    json_object_foreach (attempts->records, key, value) {
        const char *live = cc_json_text(live_annotations, key);
        bool is_removed_already = !live && json_is_null(value);
        if (!is_removed_already && !cc_text_equal(cc_text_or(live, ""), cc_strmap_text(attempts->known_records, key)))
            return false;
    }
    return true;
}

/* The leader before has given the pod a later spec, which the caches do not show yet. The patch would undo that. */
static bool has_later_spec(const struct attempts *attempts, const json_t *live_annotations) {
    const char *live = cc_json_text(live_annotations, CC_KEY_GENERATION);
    int64_t own = 0, other = 0;

    return attempts->generation && live &&
           !cc_text_equal(live, cc_strmap_text(attempts->known_records, CC_KEY_GENERATION)) &&
           cc_parse_int64(attempts->generation, 0, INT64_MAX, &own) && cc_parse_int64(live, 0, INT64_MAX, &other) &&
           other > own;
}

/* After a conflict. False: *err is the result of the write. */
CC_YIELDS static bool find_next_version(const struct cc_kube *kube, struct cc_kube_ref ref, struct attempts *attempts,
                                        struct cc_err *err) {
    json_t *live cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err conflict = *err;

    ref.subresource = NULL;
    if (err->uid_mismatch || ++attempts->count == ATTEMPTS_MAX || cc_kube_get(kube, &ref, &live, err) != 0)
        return false;
    const json_t *metadata = cc_json_member(live, "metadata");
    const char *refused = attempts->version;

    *err = conflict;
    err->uid_mismatch = !cc_text_equal(cc_json_text(metadata, "uid"), attempts->uid);
    attempts->version =
        cc_arena_strdup(&attempts->arena, cc_text_or(cc_json_text(metadata, "resourceVersion"), refused));
    return !err->uid_mismatch && !cc_text_equal(attempts->version, refused) &&
           are_records_unchanged(attempts, cc_json_member(metadata, "annotations")) &&
           !has_later_spec(attempts, cc_json_member(metadata, "annotations"));
}

int op_patch_versioned(const struct cc_kube *kube, struct cc_cache *cache, const struct cc_kube_ref *ref,
                       const struct cc_object_meta *known, const json_t *patch, struct cc_object **ret,
                       struct cc_err *err) {
    json_t *given = json_object_get(patch, "metadata");
    if (json_object_get(given, "resourceVersion"))
        return cc_kube_patch_cached(kube, cache, ref, patch, ret, err);
    struct attempts attempts cc_cleanup(attempts_done) = {
        .uid = known->uid,
        .version = known->resource_version,
        .records = ref->resource == &cc_cocoonset_resource ? cc_json_member(given, "annotations") : NULL,
        .known_records = &known->annotations,
        .generation = cc_json_text(cc_json_member(given, "annotations"), CC_KEY_GENERATION)};
    json_t *whole cc_cleanup(cc_json_decref_p) = json_copy((json_t *)patch);
    json_t *metadata = given ? json_copy(given) : json_object();

    err = err ? err : &(struct cc_err){0};
    cc_json_set_new(whole, "metadata", metadata);
    do {
        cc_json_set_text(metadata, "resourceVersion", attempts.version);
        int rc = cc_kube_patch_cached(kube, cache, ref, whole, ret, err);
        if (rc != CC_CONFLICT)
            return rc;
    } while (find_next_version(kube, *ref, &attempts, err));
    return err->code;
}

int op_delete_versioned(const struct cc_kube *kube, const struct cc_kube_ref *ref, const struct cc_object_meta *known,
                        int grace_s, struct cc_err *err) {
    struct attempts attempts cc_cleanup(attempts_done) = {.uid = known->uid, .version = known->resource_version};

    err = err ? err : &(struct cc_err){0};
    do {
        int rc =
            cc_kube_delete(kube, ref, &(struct cc_kube_delete_options){known->uid, grace_s, attempts.version}, err);
        if (rc != CC_CONFLICT)
            return rc;
    } while (find_next_version(kube, *ref, &attempts, err));
    return err->code;
}
