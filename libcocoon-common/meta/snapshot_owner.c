#include "meta/snapshot_owner.h"

#include <string.h>

#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "meta/vm_name.h"

#define SEPARATORS ", " /* people put spaces after the commas */

const char *cc_first_item(const char *list, struct cc_arena *arena) {
    return list ? cc_arena_strndup(arena, list, strcspn(list, SEPARATORS)) : "";
}

static bool has_bytes(const char *list, const char *wanted, size_t count) {
    for (const char *item = cc_text_or(list, ""); *item; item += strspn(item, SEPARATORS)) {
        size_t length = strcspn(item, SEPARATORS);

        if (length > 0 && length == count && !memcmp(item, wanted, length))
            return true;
        item += length;
    }
    return false;
}

bool cc_has_item(const char *list, const char *item) {
    return has_bytes(list, item, strlen(item));
}

static bool has_first_of(const char *list, const char *other_list) {
    return other_list && has_bytes(list, other_list, strcspn(other_list, SEPARATORS));
}

const char *cc_namespace_uids(const struct cc_object_meta *namespace, struct cc_arena *arena) {
    const char *adopted = cc_strmap_text(&namespace->annotations, CC_KEY_ADOPT_NAMESPACES);

    return cc_arena_printf(arena, "%s%s%s", namespace->uid, *adopted ? "," : "", adopted);
}

const char *cc_shared_uid(const char *namespace_uids, struct cc_arena *arena) {
    char hash[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(namespace_uids, strcspn(namespace_uids, SEPARATORS), hash);
    return cc_arena_printf(arena, "%.16s", hash);
}

json_t *cc_shared_uids_parse(const char *text) {
    json_t *json = NULL;

    return !cc_text_is_empty(text) && cc_json_parse(text, strlen(text), CC_RECORD_BYTES_MAX, &json, NULL) == 0 ? json
                                                                                                               : NULL;
}

void cc_snapshot_owner_of_pod(const struct cc_pod *pod, struct cc_snapshot_owner *ret) {
    const struct cc_object_meta *meta = &pod->base.meta;

    /* The label outlasts the owner reference, which `--cascade=orphan` removes. */
    *ret = (struct cc_snapshot_owner){
        .cluster = cc_pod_annotation(pod, CC_KEY_CLUSTER),
        .namespace = meta->namespace,
        .set = cc_text_or(cc_owner_set(meta), cc_strmap_text(&meta->labels, CC_KEY_SET_NAME)),
        .role = cc_strmap_text(&meta->labels, CC_KEY_ROLE),
        .shared_with = cc_pod_annotation(pod, CC_KEY_SHARE_SNAPSHOTS),
        .adopts = cc_pod_annotation(pod, CC_KEY_ADOPT_SNAPSHOTS),
        .namespace_uids = cc_pod_annotation(pod, CC_KEY_NAMESPACE_UIDS),
        .tokens = cc_pod_annotation(pod, CC_KEY_OWNER_TOKENS),
        .shared_uids = cc_pod_annotation(pod, CC_KEY_SHARED_UIDS),
    };
}

void cc_snapshot_owner_parse(const struct cc_strmap *manifest_annotations, struct cc_snapshot_owner *ret) {
    *ret = (struct cc_snapshot_owner){
        .cluster = cc_strmap_text(manifest_annotations, CC_ANNOTATION_OWNER_CLUSTER),
        .namespace = cc_strmap_text(manifest_annotations, CC_ANNOTATION_OWNER_NAMESPACE),
        .set = cc_strmap_text(manifest_annotations, CC_ANNOTATION_OWNER_SET),
        .role = cc_strmap_text(manifest_annotations, CC_ANNOTATION_OWNER_ROLE),
        .shared_with = cc_strmap_text(manifest_annotations, CC_ANNOTATION_SHARED_WITH),
        .adopts = "",
        .namespace_uids = cc_strmap_text(manifest_annotations, CC_ANNOTATION_OWNER_NAMESPACE_UID),
        .tokens = cc_strmap_text(manifest_annotations, CC_ANNOTATION_OWNER_TOKEN),
        .shared_uids = cc_strmap_text(manifest_annotations, CC_ANNOTATION_SHARED_UIDS),
    };
}

void cc_snapshot_owner_drop_uids(struct cc_snapshot_owner *owner) {
    owner->namespace_uids = owner->shared_uids = "";
}

void cc_snapshot_owner_apply(const struct cc_snapshot_owner *owner, struct cc_strmap *manifest_annotations,
                             struct cc_arena *arena) {
    const struct cc_pair pairs[] = {
        {CC_ANNOTATION_OWNER_CLUSTER, owner->cluster},
        {CC_ANNOTATION_OWNER_NAMESPACE, owner->namespace},
        {CC_ANNOTATION_OWNER_SET, owner->set},
        {CC_ANNOTATION_OWNER_ROLE, owner->role},
        {CC_ANNOTATION_SHARED_WITH, owner->shared_with},
        {CC_ANNOTATION_OWNER_NAMESPACE_UID, cc_first_item(owner->namespace_uids, arena)},
        {CC_ANNOTATION_OWNER_TOKEN, cc_first_item(owner->tokens, arena)},
        {CC_ANNOTATION_SHARED_UIDS, owner->shared_uids},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(pairs) && !cc_text_is_empty(owner->cluster); i++)
        if (!cc_text_is_empty(pairs[i].value))
            cc_strmap_set(manifest_annotations, arena, pairs[i].key, pairs[i].value);
}

static bool is_listed(const char *list, const char *name) {
    return cc_has_item(list, "*") || cc_has_item(list, name);
}

static bool differs(const char *recorded, const char *own) {
    return !cc_text_is_empty(recorded) && !cc_text_is_empty(own) && !cc_text_equal(recorded, own);
}

bool cc_snapshot_owner_needs_uid(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user) {
    if (differs(owner->namespace, user->namespace))
        return !cc_text_is_empty(owner->shared_uids);
    return !cc_text_is_empty(owner->namespace_uids) && !has_first_of(user->tokens, owner->tokens);
}

static bool is_of_other_cluster(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user) {
    return differs(owner->cluster, user->cluster) && !is_listed(user->adopts, owner->cluster);
}

static bool has_other_uid(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user) {
    return cc_snapshot_owner_needs_uid(owner, user) && !cc_text_is_empty(user->namespace_uids) &&
           !has_first_of(user->namespace_uids, owner->namespace_uids);
}

bool cc_snapshot_is_of_namesake(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user) {
    return !differs(owner->namespace, user->namespace) && !differs(owner->set, user->set) &&
           !is_of_other_cluster(owner, user) && has_other_uid(owner, user);
}

static bool is_shared(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user,
                      struct cc_arena *arena) {
    if (!is_listed(owner->shared_with, user->namespace))
        return false;
    json_t *shares cc_cleanup(cc_json_decref_p) = cc_shared_uids_parse(owner->shared_uids);
    const char *bound = cc_json_text(shares, user->namespace);

    for (const char *uids = cc_text_or(user->namespace_uids, ""); bound && *uids; uids += strspn(uids, SEPARATORS)) {
        if (cc_text_equal(bound, cc_shared_uid(uids, arena)))
            return true;
        uids += strcspn(uids, SEPARATORS);
    }
    return !bound || cc_text_is_empty(user->namespace_uids);
}

/* Returns the refusal, or NULL, for an owner and a user whose namespaces have the same name. */
static const char *origin_refusal(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user,
                                  struct cc_arena *arena) {
    if (!is_of_other_cluster(owner, user))
        return has_other_uid(owner, user)
                   ? "belongs to an earlier namespace of this name; use another name, or ask an administrator to "
                     "delete it, or to hand it over with the Namespace's annotation " CC_KEY_ADOPT_NAMESPACES
                   : NULL;
    return cc_arena_printf(arena,
                           "belongs to cluster %s; give each cluster its own registry path, or take the snapshot over "
                           "by annotating the CocoonSet with " CC_KEY_ADOPT_SNAPSHOTS "=%s",
                           owner->cluster, owner->cluster);
}

const char *cc_snapshot_owner_refusal(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user,
                                      struct cc_arena *arena) {
    if (differs(owner->namespace, user->namespace) || differs(owner->set, user->set))
        return cc_arena_printf(arena,
                               "belongs to CocoonSet %s/%s, which has a pod of the same name; rename this CocoonSet or "
                               "its toolbox",
                               owner->namespace, owner->set);
    return origin_refusal(owner, user, arena);
}

const char *cc_snapshot_clone_refusal(const struct cc_snapshot_owner *owner, const struct cc_snapshot_owner *user,
                                      struct cc_arena *arena) {
    if (is_shared(owner, user, arena))
        return NULL;
    if (differs(owner->namespace, user->namespace))
        return cc_arena_printf(arena,
                               "belongs to namespace %s and is not shared with %s; its owner can share later snapshots "
                               "by annotating CocoonSet %s with " CC_KEY_SHARE_SNAPSHOTS "=%s",
                               owner->namespace, user->namespace, owner->set, user->namespace);
    return origin_refusal(owner, user, arena);
}
