#include "cocoonset/memory/tenancy.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cocoonset/pass/set_writes.h"
#include "kube/uuid.h"
#include "meta/keys.h"
#include "meta/pod_metadata.h"
#include "oci/reference.h"
#include "store/copies.h"
#include "store/namespaces.h"
#include "store/tags.h"

/* A set from a backup of 0.6.0 has no token. Its snapshot record has the UID of the original set, so any set that has
 * such a record takes that UID as its token. */
static const char *token_of(struct op_pass *pass) {
    const char *tokens = op_pass_set_annotation(pass, CC_KEY_OWNER_TOKENS);
    const char *recorded = cc_text_or(pass->memories.uid, "");
    if (*cc_first_item(tokens, &pass->arena) && strlen(tokens) <= CC_OWNER_TOKENS_BYTES_MAX)
        return tokens;
    if (strlen(recorded) == CC_UUID_BYTES - 1 && *cc_first_item(recorded, &pass->arena))
        return recorded;
    return cc_uuid_random(pass->controller->loop, CC_ARENA_ARRAY(&pass->arena, char, CC_UUID_BYTES));
}

/* Returns the value for CC_KEY_SHARED_UIDS, which the caller frees, or NULL if the set needs none. */
static char *bind_shares(struct op_pass *pass) {
    json_t *known cc_cleanup(cc_json_decref_p) = cc_shared_uids_parse(op_pass_set_annotation(pass, CC_KEY_SHARED_UIDS));
    json_t *bound cc_cleanup(cc_json_decref_p) = json_object();
    char *names = cc_arena_strdup(&pass->arena, op_pass_set_annotation(pass, CC_KEY_SHARE_SNAPSHOTS)), *rest = NULL;
    for (char *name = strtok_r(names, ", ", &rest); name; name = strtok_r(NULL, ", ", &rest)) {
        const char *uids = op_namespace_uids(pass->controller->options.namespaces, name, &pass->arena);
        if (cc_text_equal(name, "*"))
            return NULL;
        cc_json_set_text_nonempty(
            bound, name, cc_text_or(cc_json_text(known, name), *uids ? cc_shared_uid(uids, &pass->arena) : ""));
    }
    return json_object_size(bound) > 0 ? cc_json_dump_sorted(bound) : NULL;
}

void op_tenancy_patch(struct op_pass *pass, json_t **patch) {
    const struct cc_object_meta *meta = &pass->set->base.meta;
    if (!pass->controller->options.namespaces)
        return;
    char *shares cc_cleanup(cc_free_p) = bind_shares(pass);
    json_t *changes cc_cleanup(cc_json_decref_p) = json_object();
    cc_pod_metadata_put(changes, meta, "annotations", CC_KEY_OWNER_TOKENS, token_of(pass));
    cc_pod_metadata_put(changes, meta, "annotations", CC_KEY_SHARED_UIDS, shares);
    if (json_object_size(changes) == 0)
        return;
    *patch = *patch ? *patch : json_pack("{s:{s:s}}", "metadata", "uid", meta->uid);
    json_object_update(json_object_get(*patch, "metadata"), changes);
}

CC_YIELDS static int inherit_from(struct op_pass *pass, const char *pod_name, const char *tag_name,
                                  struct cc_err *err) {
    struct cc_memory_id recorded = op_record_get(&pass->memories, pod_name).id;
    struct cc_snapshot_owner user = op_pass_owner(pass);
    struct op_tag tag = {0};
    int rc = *recorded.digest ? op_tag_read(op_pass_registry(pass), &user, op_pass_vm_name(pass, pod_name), tag_name,
                                            &pass->arena, &tag, err)
                              : 0;
    if (rc != 0 || !tag.is_of_namesake || !*tag.token ||
        (!cc_text_equal(tag.id.digest, recorded.digest) && !cc_text_equal(tag.made_from, recorded.digest)))
        return rc == CC_PROTOCOL ? 0 : rc;
    const char *tokens = cc_arena_printf(&pass->arena, "%s,%s", user.tokens, tag.token);
    return strlen(tokens) > CC_OWNER_TOKENS_BYTES_MAX ? 0
                                                      : op_pass_annotate_set(pass, CC_KEY_OWNER_TOKENS, tokens, err);
}

int op_tenancy_inherit(struct op_pass *pass, struct cc_err *err) {
    struct cc_strlist slots = {0};
    int rc = 0;
    if (pass->controller->options.namespaces && op_memory_is_on(pass) && op_memory_is_restored(pass))
        op_managed_slots(pass->set, &pass->arena, &slots);
    for (size_t i = 0; i < slots.count && rc == 0; i++) {
        rc = inherit_from(pass, slots.items[i], CC_TAG_HIBERNATE, err);
        if (rc == 0)
            rc = inherit_from(pass, slots.items[i], CC_TAG_LATEST, err);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "find the owner of the restored set's snapshots");
}
