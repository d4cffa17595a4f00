#include "guest/copy_spec.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "guest/kept_spec.h"
#include "kube/patch.h"
#include "meta/claim.h"
#include "meta/credential_replace.h"
#include "meta/deferred_check.h"
#include "meta/egress.h"
#include "meta/fork.h"
#include "meta/kept_program.h"
#include "meta/keys.h"
#include "meta/lost_vms.h"
#include "meta/vm_name.h"
#include "meta/vm_spec.h"
#include "oci/encryption.h"
#include "oci/reference.h"

struct copy {
    struct cc_arena arena;
    struct cc_object *snapshot, *source; /* source may be NULL */
    json_t *manifest;                    /* {metadata, spec}, as far as it is derived */
    const char *warning;
};

static void copy_done(struct copy *copy) {
    cc_object_unref(copy->snapshot);
    cc_object_unref(copy->source);
    json_decref(copy->manifest);
    cc_arena_done(&copy->arena);
}

/* --- what the source had ------------------------------------------------------------------------------------------ */

static bool is_of_kind(const struct copy *copy, const char *kind) {
    return cc_text_equal(cc_strmap_text(&copy->snapshot->meta.labels, CC_KEY_SNAPSHOT_KIND), kind);
}

static bool has_agent(const json_t *spec) {
    return json_is_object(cc_json_member(spec, "agent"));
}

/* A later set of that name may be another user's, with wider network rules. 0.7.0 recorded no UID, and both times are
 * the API server's. */
static bool has_discarded(const struct cc_object_meta *set, const struct cc_object_meta *snapshot) {
    const char *uid = cc_strmap_text(&snapshot->annotations, CC_KEY_SET_UID);

    return *uid ? cc_text_equal(uid, set->uid) : set->creation.ns <= snapshot->creation.ns;
}

/* Runs the agents, and allows them no network traffic. New reference; NULL if the snapshot does not name its image. */
static json_t *closed_spec(struct copy *copy, const struct cc_cocoonsnapshot_status *status) {
    const struct cc_snapshot_member *first = &status->members[0];
    int replicas = 0;

    if (!*first->image || cc_text_starts_with(first->image, CC_IMAGE_HASH_PREFIX))
        return NULL;
    while ((size_t)replicas + 1 < status->member_count &&
           cc_text_equal(status->members[replicas + 1].pod_name,
                         cc_agent_pod_name(status->set_name, replicas + 1, &copy->arena)))
        replicas++;
    copy->warning = "the spec of the deleted set is no longer known, so the new set has only its image, and allows no "
                    "network traffic; to change that, edit spec.egress and spec.denyIngress";
    return json_pack("{s:{s:s, s:s, s:i, s:s*}, s:b, s:{s:[]}}", "agent", "mode", "run", "image", first->image,
                     "replicas", replicas, "backend", cc_text_or(first->backend, NULL), "denyIngress", true, "egress",
                     "domains");
}

/* Checkpoints and the snapshots of older operators have no status.forkTemplate. While the set that has discarded a
 * guest lives, the copy gets its present network rules. New reference; NULL if no spec is known. */
static json_t *find_template(struct copy *copy, const json_t *recorded, const json_t *present) {
    const struct cc_cocoonsnapshot *snapshot = cc_cocoonsnapshot_of(copy->snapshot);
    const struct cc_object_meta *meta = &snapshot->base.meta;
    bool is_discarded = is_of_kind(copy, CC_KIND_DISCARDED);
    bool is_left =
        is_discarded || is_of_kind(copy, CC_KIND_DELETED) || cc_text_equal(snapshot->source_kind, CC_SOURCE_LATEST);
    bool has_set = copy->source && (is_discarded ? has_discarded(&copy->source->meta, meta)
                                                 : !is_left && !is_of_kind(copy, CC_KIND_LOST));
    const struct cc_cocoonset *set = has_set ? cc_cocoonset_of(copy->source) : NULL;
    json_t *spec cc_cleanup(cc_json_decref_p) = NULL;

    if (set && is_discarded) {
        spec = json_deep_copy(present);
        op_spec_drop_unapplied_sizes(spec, set);
        op_spec_put_size(spec, set, snapshot->status.members[0].pod_name,
                         cc_strmap_text(&meta->annotations, OP_KEY_KEPT_SIZE));
    } else if (has_agent(cc_json_path(recorded, "forkTemplate", "spec", NULL))) {
        return json_deep_copy(cc_json_member(recorded, "forkTemplate"));
    } else if (has_agent(cc_json_member(recorded, "setSpec"))) {
        spec = json_deep_copy(cc_json_member(recorded, "setSpec"));
        copy->warning = set ? NULL
                            : "the snapshot has no status.forkTemplate, and its set is gone; if that set was claimed, "
                              "the copy lacks the claim's labels and variables";
    } else if (set || is_left) {
        spec = set ? json_deep_copy(present) : closed_spec(copy, &snapshot->status);
    }
    cc_kept_program_apply(meta, spec);
    /* Only the recorded template has the time limit of a claim. */
    if (!spec || cc_flag_is_set(&meta->annotations, CC_KEY_FOR_FORK))
        return NULL;
    return cc_fork_template(&(struct cc_fork_source){&snapshot->status, meta->name, spec, set, NULL},
                            (struct cc_wall){0});
}

static void drop_secret_variables(json_t *agent, const char *key) {
    json_t *list = cc_json_member(agent, key);

    for (size_t i = json_array_size(list); i-- > 0;)
        if (cc_json_member(json_array_get(list, i), "secretRef") ||
            cc_json_path(json_array_get(list, i), "valueFrom", "secretKeyRef", NULL))
            json_array_remove(list, i);
    if (json_array_size(list) == 0)
        json_object_del(agent, key);
}

/* The specs of kept steps, and of builds up to 0.8.0, name the build's own Secrets. */
static void drop_secrets(json_t *spec) {
    const json_t *domains = cc_json_path(spec, "egress", "domains", NULL);

    for (size_t i = 0; i < json_array_size(domains); i++)
        json_object_del(json_array_get(domains, i), "credential");
    drop_secret_variables(cc_json_member(spec, "agent"), "env");
    drop_secret_variables(cc_json_member(spec, "agent"), "envFrom");
}

/* --- a snapshot of one VM ----------------------------------------------------------------------------------------- */

/* New reference. It takes nothing from the agent, whose envFrom and ServiceAccount a toolbox never had, except the size
 * that the operator has recorded there for a toolbox that has left the spec. */
static json_t *agent_of_toolbox(const json_t *spec, const char *name) {
    static const char *const toolbox_only[] = {"name", "staticIP", "staticVMID", "vncPort"};
    const json_t *toolboxes = cc_json_member(spec, "toolboxes");

    for (size_t i = 0; i < json_array_size(toolboxes); i++) {
        if (!cc_text_equal(cc_json_text(json_array_get(toolboxes, i), "name"), name))
            continue;
        json_t *agent = json_deep_copy(json_array_get(toolboxes, i));

        for (size_t k = 0; k < CC_ARRAY_LENGTH(toolbox_only); k++)
            json_object_del(agent, toolbox_only[k]);
        /* An agent's default is clone. */
        cc_json_set_text(agent, "mode", cc_text_equal(cc_json_text(agent, "mode"), "clone") ? "clone" : "run");
        return agent;
    }
    return json_pack("{s:s, s:O*, s:O*}", "mode", "run", "resources", cc_json_path(spec, "agent", "resources", NULL),
                     "storage", cc_json_path(spec, "agent", "storage", NULL));
}

/* In a set with the name of the snapshot's own, each VM returns to the pod that it came from. */
static void make_main(json_t *spec, const struct cc_cocoonsnapshot_status *status, const char *name) {
    const struct cc_snapshot_member *member = &status->members[0];
    size_t prefix = strlen(status->set_name) + 1;
    const char *slot = strlen(member->pod_name) > prefix ? member->pod_name + prefix : "";

    if (status->member_count != 1 || (cc_text_equal(status->set_name, name) && !cc_text_equal(slot, "0")))
        return;
    if (!cc_parse_int32(slot, 0, INT32_MAX, &(int32_t){0}))
        cc_json_set_new(spec, "agent", agent_of_toolbox(spec, slot));
    json_t *agent = cc_json_member(spec, "agent");

    json_object_del(spec, "toolboxes");
    cc_json_set_int(agent, "replicas", 0);
    if (!cc_text_starts_with(member->image, CC_IMAGE_HASH_PREFIX))
        cc_json_set_text_nonempty(agent, "image", member->image);
    /* The spec may have been edited to mode clone since, which admits no such image. */
    if (cc_json_text(agent, "image") && !cc_ref_is_relative(cc_json_text(agent, "image")))
        cc_json_set_text(agent, "mode", "run");
    cc_json_set_text_nonempty(agent, "os", member->os);
    cc_json_set_text_nonempty(agent, "backend", member->backend);
    cc_json_set_text_nonempty(spec, "snapshotCompatibilityClass", member->snapshot_class);
}

/* --- what the user adds ------------------------------------------------------------------------------------------- */

/* The variables and labels of the source's claim override the spec's, so the user's go to its record too. */
static int add_values(json_t *manifest, const json_t *own, struct cc_err *err) {
    json_t *spec = cc_json_member(manifest, "spec"),
           *annotations = cc_json_path(manifest, "metadata", "annotations", NULL);
    const char *text = cc_text_or(cc_json_text(annotations, CC_KEY_CLAIM_RECORD), "{}"), *key;
    json_t *record cc_cleanup(cc_json_decref_p) = NULL, *value;

    if (cc_json_parse(text, strlen(text), CC_CLAIM_RECORD_BYTES_MAX, &record, NULL) != 0 || !json_is_object(record))
        return cc_err_set(err, CC_INVALID, "the source's annotation " CC_KEY_CLAIM_RECORD " is malformed");
    json_object_foreach (cc_json_path(own, "podMetadata", "labels", NULL), key, value) {
        const char *claimed = cc_json_text(cc_json_member(record, "labels"), key);
        const char *present = claimed ? claimed : cc_json_text(cc_json_path(spec, "podMetadata", "labels", NULL), key);

        if (present && !cc_text_equal(present, json_string_value(value)))
            return cc_err_set(err, CC_INVALID,
                              "a copy keeps its source's label %s=%s, because a NetworkPolicy may select it; use "
                              "another key",
                              key, present);
    }
    cc_variables_add(cc_json_member(spec, "agent"), cc_json_member(own, "copyOf"));
    if (json_object_size(record) == 0 || !cc_variables_add(record, cc_json_member(own, "copyOf")))
        return 0;
    char *edited cc_cleanup(cc_free_p) = cc_json_dump_sorted(record);

    if (strlen(edited) > CC_CLAIM_RECORD_BYTES_MAX)
        return cc_err_set(err, CC_INVALID,
                          "the variables of the copy and of its source's claim exceed %zu bytes; use a ConfigMap or "
                          "Secret",
                          CC_CLAIM_RECORD_BYTES_MAX);
    cc_json_set_text(annotations, CC_KEY_CLAIM_RECORD, edited);
    return 0;
}

/* A field that the user states replaces the source's. The API server has filled in three defaults, which say nothing.
 */
static void add_fields(json_t *spec, const json_t *own) {
    json_t *defaults cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:s}", "snapshotPolicy", "always", "hibernatePolicy", "retain", "nodePool", "default");
    const char *key;
    json_t *value;

    json_object_foreach ((json_t *)own, key, value) {
        json_t *inherited = cc_json_member(spec, key);

        if (inherited && (cc_text_equal(key, "podMetadata") || cc_text_equal(key, "idle")))
            json_object_update_recursive(inherited, value);
        else if (!inherited || !json_equal(value, json_object_get(defaults, key)))
            cc_json_set_new(spec, key, json_deep_copy(value));
    }
}

/* A credential never widens a domain list. */
static int add_credentials(struct copy *copy, json_t *spec, struct cc_err *err) {
    char *egress cc_cleanup(cc_free_p) =
        cc_json_member(spec, "egress") ? cc_json_dump(cc_json_member(spec, "egress")) : NULL;
    struct cc_egress list = {0};
    const char *name;
    json_t *secret;

    if (egress)
        cc_ignore(cc_egress_parse(egress, &copy->arena, &list, NULL), "an invalid entry allows nothing");
    json_object_foreach (cc_json_path(spec, "copyOf", "credentials", NULL), name, secret) {
        bool is_allowed = !egress;

        for (size_t i = 0; i < list.count; i++)
            is_allowed |=
                cc_egress_domain_matches(&list.domains[i], name) && cc_egress_domain_has_https(&list.domains[i]);
        if (!is_allowed)
            return cc_err_set(err, CC_INVALID,
                              "the domain list does not allow %s on port 443, so it can have no credential; give a "
                              "list with that name, and all others that the sandbox needs",
                              name);
        cc_credential_put(spec, name, cc_text_or(json_string_value(secret), ""));
    }
    return 0;
}

/* The set's own labels stay, and its forks inherit the source's too. */
static void add_labels(json_t *metadata, const json_t *own) {
    json_t *labels = cc_json_member(metadata, "labels"), *value;
    const char *key;

    json_object_foreach (cc_json_member(own, "labels"), key, value)
        json_object_del(labels, key);
    cc_json_set_text_nonempty(cc_json_member(metadata, "annotations"), CC_KEY_INHERITED_LABELS,
                              cc_json_text(cc_json_member(own, "annotations"), CC_KEY_INHERITED_LABELS));
    cc_fork_offer_labels(metadata, labels);
}

int op_copy_spec_patch(const json_t *set, const json_t *snapshot, const json_t *source, json_t **ret,
                       struct cc_err *err) {
    struct copy copy cc_cleanup(copy_done) = {0};
    const json_t *own = cc_json_member(set, "spec"), *own_metadata = cc_json_member(set, "metadata");
    int rc = cc_cocoonsnapshot_decode(snapshot, &copy.snapshot, err);

    if (rc == 0 && has_agent(cc_json_member(source, "spec")))
        rc = cc_cocoonset_decode(source, &copy.source, err);
    if (rc != 0)
        return rc;
    const struct cc_object_meta *meta = &copy.snapshot->meta;
    const struct cc_cocoonsnapshot_status *status = &cc_cocoonsnapshot_of(copy.snapshot)->status;

    if (status->member_count == 0)
        return cc_err_set(err, CC_CONFLICT, "CocoonSnapshot %s was replaced meanwhile", meta->name);
    copy.manifest = find_template(&copy, cc_json_member(snapshot, "status"), cc_json_member(source, "spec"));
    if (!copy.manifest)
        return cc_err_set(err, CC_INVALID,
                          "its source's spec is unknown or larger than 384 KiB; write a CocoonSet with "
                          "spec.fromSnapshot: %s and the image, os and backend of the snapshot's status.members",
                          meta->name);
    json_t *spec = cc_json_member(copy.manifest, "spec"), *metadata = cc_json_member(copy.manifest, "metadata");

    if (!cc_flag_is_set(&meta->annotations, CC_KEY_FOR_FORK))
        cc_fork_template_of_copy(copy.manifest);
    if (cc_strmap_has(&meta->labels, CC_KEY_BUILD_DIGEST) || cc_strmap_has(&meta->labels, CC_KEY_BUILD_STEP))
        drop_secrets(spec);
    make_main(spec, status, cc_json_text(own_metadata, "name"));
    if (add_values(copy.manifest, own, err) != 0)
        return CC_INVALID;
    add_fields(spec, own);
    if (add_credentials(&copy, spec, err) != 0)
        return CC_INVALID;
    cc_json_set_text(spec, "fromSnapshot", meta->name);
    add_labels(metadata, own_metadata);
    cc_json_set_text_nonempty(cc_json_member(metadata, "annotations"), CC_KEY_COPY_WARNING, copy.warning);
    *ret = json_pack("{s:O, s:o}", "metadata", metadata, "spec", cc_patch_difference(own, spec));
    return 0;
}
