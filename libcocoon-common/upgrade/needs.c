#include "upgrade/needs.h"

#include <string.h>

#include "aio/for_each.h"
#include "api/cocoonhibernation.h"
#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "meta/runtime.h"
#include "meta/vm_name.h"
#include "oci/reference.h"
#include "oci/snapshot_config.h"
#include "oci/snapshot_copy.h"

#define READS_AT_ONCE 16
#define REPOSITORY_BYTES_MAX 255                         /* no registry has a longer name */
#define PREPARED_PREFIX "cocoonstack.snapshot.prepared-" /* of the annotations that name a REPOSITORY:TAG */

struct cc_upgrade_need {
    const char *repository, *tag; /* a tag of "" stands for any; it may also be a digest */
    const char *owner;
    const char *recorded; /* a cc_memory_id, or "" */
    bool is_named_by_tenant;
};

void cc_upgrade_needs_done(struct cc_upgrade_needs *needs) {
    free(needs->items);
    json_decref(needs->seen);
    cc_arena_done(&needs->arena);
}

static const char *name_of(struct cc_upgrade_need need, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s%s%s", need.repository,
                           cc_digest_is_valid(need.tag) ? "@"
                           : *need.tag                  ? ":"
                                                        : "",
                           need.tag);
}

/* Copies the strings, of which repository and tag may be NULL. The first owner of a tag is the one that is named. */
static void add(struct cc_upgrade_needs *needs, struct cc_upgrade_need need) {
    struct cc_arena scratch cc_cleanup(cc_arena_done) = {0};
    struct cc_arena *arena = &needs->arena;

    if (!need.repository || !need.tag)
        return;
    const char *name = name_of(need, &scratch);

    if (!cc_ref_is_relative(cc_digest_is_valid(need.tag) ? need.repository : name) ||
        strlen(need.repository) > REPOSITORY_BYTES_MAX || cc_json_bool(needs->seen, name))
        return;
    if (!needs->seen)
        needs->seen = json_object();
    cc_json_set_bool(needs->seen, name, true);
    /* The array is full whenever its length is zero or a power of two. */
    if ((needs->count & (needs->count - 1)) == 0)
        needs->items = cc_xrealloc(needs->items, (needs->count ? 2 * needs->count : 1) * sizeof *needs->items);
    needs->items[needs->count++] = (struct cc_upgrade_need){
        cc_arena_strdup(arena, need.repository), cc_arena_strdup(arena, need.tag), cc_arena_strdup(arena, need.owner),
        cc_arena_strdup(arena, cc_text_or(need.recorded, "")), need.is_named_by_tenant};
}

static void add_reference(struct cc_upgrade_needs *needs, const char *reference, struct cc_upgrade_need need) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    cc_ref_split(cc_text_or(reference, ""), &arena, &need.repository, &need.tag);
    add(needs, need);
}

/* --- the objects. They are not decoded, so that a spec which the operator refuses hides no guest. -------------------
 */

struct object {
    struct cc_upgrade_needs *needs;
    struct cc_arena *arena; /* ends with the object */
    const char *namespace, *name, *owner;
    const json_t *metadata, *annotations, *spec, *status;
};

/* The record's key is what follows the set's name in the pod's. Its value may begin with a stage. */
static const char *recorded_memory(const struct object *set, const json_t *record, const char *pod_name) {
    const char *prefix = cc_arena_printf(set->arena, "%s-", set->name);
    const char *key = cc_text_starts_with(pod_name, prefix) ? pod_name + strlen(prefix) : "";
    const char *entry = cc_text_or(cc_json_text(cc_json_member(record, "guests"), key), "");

    return entry + strcspn(entry, "0123456789");
}

static void add_hibernated(const struct object *set, const struct cc_reclaim_record *names, const json_t *record,
                           const char *pod_name) {
    add(set->needs,
        (struct cc_upgrade_need){cc_reclaim_vm_name(names, set->namespace, pod_name, set->arena), CC_TAG_HIBERNATE,
                                 set->owner, .recorded = recorded_memory(set, record, pod_name)});
}

static bool awaits_failover(const json_t *guest) {
    const char *snapshot = cc_text_or(cc_json_text(guest, "snapshot"), "");

    return cc_json_bool(guest, "hostLost") && !cc_text_starts_with(snapshot, "given-up");
}

/* listed: true by the name of each pod in status.guests. */
static void add_stored_guests(const struct object *set, const json_t *listed) {
    const char *text = cc_text_or(cc_json_text(set->annotations, CC_KEY_SNAPSHOTS), "{}");
    json_t *record cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_reclaim_record names = {0};
    const json_t *guest;
    const char *key;
    size_t i;

    cc_ignore(cc_json_parse(text, strlen(text), CC_RECORD_BYTES_MAX, &record, NULL), "any :hibernate then counts");
    cc_ignore(cc_reclaim_parse(cc_json_text(set->annotations, CC_KEY_HIBERNATE_RECLAIM), set->arena, &names),
              "the VMs then have their usual names");
    json_array_foreach (cc_json_member(set->status, "guests"), i, guest) {
        const char *pod_name = cc_text_or(cc_json_text(guest, "podName"), "");

        if (cc_json_bool(guest, "hibernated"))
            add_hibernated(set, &names, record, pod_name);
        else if (awaits_failover(guest) && !set->needs->may_be_same_registry)
            add(set->needs, (struct cc_upgrade_need){cc_reclaim_vm_name(&names, set->namespace, pod_name, set->arena),
                                                     "", .owner = set->owner});
    }
    /* Only the record has a guest that has left the spec while it was hibernated, or whose set came from a backup. */
    json_object_foreach (cc_json_member(record, "guests"), key, guest) {
        const char *pod_name = cc_arena_printf(set->arena, "%s-%s", set->name, key);

        if (!cc_json_bool(listed, pod_name) && *cc_memory_id_parse(recorded_memory(set, record, pod_name)).digest)
            add_hibernated(set, &names, record, pod_name);
    }
}

static void add_copies(const struct object *set, const char *list) {
    const json_t *guest;
    size_t i;

    json_array_foreach (cc_json_member(set->status, list), i, guest)
        if (cc_json_text(guest, "lastCopyTime"))
            add(set->needs, (struct cc_upgrade_need){cc_json_text(guest, "vmName"), "", .owner = set->owner});
}

/* Only a guest that was cloned shows that a golden snapshot has ever existed. A kept tag is a guest itself. */
static void add_source(const struct object *set, const json_t *vm, const char *default_mode, bool has_guest) {
    const char *image = cc_text_or(cc_json_text(vm, "image"), "");

    if (cc_text_equal(cc_text_or(cc_json_text(vm, "mode"), default_mode), "clone") &&
        (has_guest || cc_text_starts_with(image, "vk-")))
        add_reference(set->needs, image, (struct cc_upgrade_need){.owner = set->owner, .is_named_by_tenant = true});
}

static void add_set(const struct object *set) {
    json_t *has_guest cc_cleanup(cc_json_decref_p) = json_object();
    const json_t *guest, *toolbox;
    size_t i;

    json_array_foreach (cc_json_member(set->status, "guests"), i, guest)
        cc_json_set_bool(has_guest, cc_text_or(cc_json_text(guest, "podName"), ""), true);
    add_stored_guests(set, has_guest);
    add_copies(set, "agents");
    add_copies(set, "toolboxes");
    if (!cc_text_is_empty(cc_json_text(set->spec, "fromSnapshot")))
        return;
    add_source(set, cc_json_member(set->spec, "agent"), "clone", json_object_size(has_guest) > 0);
    json_array_foreach (cc_json_member(set->spec, "toolboxes"), i, toolbox)
        add_source(set, toolbox, "run",
                   cc_json_bool(has_guest, cc_toolbox_pod_name(set->name, cc_text_or(cc_json_text(toolbox, "name"), ""),
                                                               set->arena)));
}

static void add_snapshot(const struct object *snapshot) {
    const char *phase = cc_json_text(snapshot->status, "phase");
    const json_t *member;
    size_t i;

    json_array_foreach (cc_json_member(snapshot->status, "members"), i, member) {
        const char *source = cc_text_or(cc_json_text(member, "sourceDigest"), "");
        struct cc_upgrade_need need = {cc_json_text(member, "vmName"), .owner = snapshot->owner};

        if (cc_text_equal(phase, CC_SNAPSHOT_READY))
            need.tag = cc_json_text(snapshot->status, "tag");
        else if (cc_text_equal(phase, CC_SNAPSHOT_PENDING) && cc_digest_is_valid(source))
            need.tag = source;
        add(snapshot->needs, need);
    }
}

static void add_hibernation(const struct object *hibernation) {
    if (cc_text_equal(cc_json_text(hibernation->status, "phase"), "Hibernated"))
        add(hibernation->needs, (struct cc_upgrade_need){cc_json_text(hibernation->status, "vmName"), CC_TAG_HIBERNATE,
                                                         .owner = hibernation->owner});
}

/* The pod of a set can be hibernated before its first boot, so its set speaks for it. */
static void add_pod(const struct object *pod) {
    const json_t *owner;
    size_t i;

    json_array_foreach (cc_json_member(pod->metadata, "ownerReferences"), i, owner)
        if (cc_text_equal(cc_json_text(owner, "kind"), cc_cocoonset_resource.kind))
            return;
    if (cc_text_equal(cc_json_text(pod->annotations, CC_KEY_LIFECYCLE_STATE), CC_STATE_HIBERNATED))
        add(pod->needs,
            (struct cc_upgrade_need){cc_json_text(pod->annotations, CC_KEY_VM_NAME), CC_TAG_HIBERNATE, pod->owner,
                                     .recorded = cc_json_text(pod->annotations, CC_KEY_SNAPSHOT)});
}

struct kind {
    struct cc_upgrade_needs *needs;
    const struct cc_kube_resource *resource;
    CC_NO_YIELD void (*add)(const struct object *object);
};

static int add_object(void *ctx, const json_t *json, struct cc_err *err CC_UNUSED) {
    const struct kind *kind = ctx;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *metadata = cc_json_member(json, "metadata");
    struct object object = {.needs = kind->needs,
                            .arena = &arena,
                            .namespace = cc_text_or(cc_json_text(metadata, "namespace"), ""),
                            .name = cc_text_or(cc_json_text(metadata, "name"), ""),
                            .metadata = metadata,
                            .annotations = cc_json_member(metadata, "annotations"),
                            .spec = cc_json_member(json, "spec"),
                            .status = cc_json_member(json, "status")};

    object.owner = cc_arena_printf(&arena, "%s %s/%s", kind->resource->kind, object.namespace, object.name);
    kind->add(&object);
    return 0;
}

int cc_upgrade_needs_read(struct cc_upgrade_needs *needs, const struct cc_kube *kube, struct cc_err *err) {
    struct kind kinds[] = {{needs, &cc_cocoonset_resource, add_set},
                           {needs, &cc_cocoonsnapshot_resource, add_snapshot},
                           {needs, &cc_pod_resource, add_pod},
                           {needs, &cc_cocoonhibernation_resource, add_hibernation}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(kinds); i++) {
        const struct cc_kube_selection all = {.resource = kinds[i].resource, .namespace = ""};
        int rc = cc_kube_list(kube, &all, add_object, NULL, &kinds[i], NULL, err);

        if (rc != 0 && rc != CC_NOT_FOUND)
            return rc;
    }
    return 0;
}

/* --- the registry ------------------------------------------------------------------------------------------------- */

struct search {
    struct cc_upgrade_needs *needs;
    const struct cc_registry *registry;
    size_t first; /* the need with which this round begins */
    struct cc_strlist missing;
};

/* A cloud image of this registry has the name REPOSITORY:TAG on a host, and only the snapshot's config has that. A
 * damaged config needs nothing, since no host can resume it. */
CC_YIELDS static int add_cloud_image(struct search *search, struct cc_upgrade_need need, struct cc_err *err) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    struct cc_snapshot_config config = {0};
    char digest[CC_DIGEST_BYTES];
    int rc = cc_snapshot_read_manifest(search->registry, need.repository, need.tag, &manifest, digest, err);

    if (rc == 0 && manifest)
        rc = cc_snapshot_read_config(search->registry, need.repository, manifest, &config, err);
    if (rc == 0 && cc_text_equal(config.image_type, "cloudimg") && strchr(cc_text_or(config.image, ""), ':'))
        add_reference(search->needs, config.image,
                      (struct cc_upgrade_need){.owner = "a snapshot", .is_named_by_tenant = true});
    return rc == CC_PROTOCOL || rc == CC_LIMIT || rc == CC_INVALID ? 0 : rc;
}

/* Adds the images of the snapshot to the needs. *ret_note: "" if it is absent, NULL if it can be used. */
CC_YIELDS static int read_tag(struct search *search, struct cc_upgrade_need need, const char **ret_note,
                              struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_memory_id stored = {0}, recorded = cc_memory_id_parse(need.recorded);
    struct cc_strmap annotations = {0};
    bool is_found = false;
    int rc = cc_registry_describe(search->registry, need.repository, need.tag, &arena, &is_found, &annotations,
                                  stored.digest, err);

    if (rc != 0)
        return rc;
    cc_memory_id_of_manifest(&annotations, &stored);
    *ret_note = !is_found                                                    ? ""
                : *recorded.digest && cc_tag_is_outdated(&stored, &recorded) ? " (it has an older one)"
                                                                             : NULL;
    /* No owner is named, because which of the snapshots that share an image is read first varies. */
    for (size_t i = 0; i < annotations.count; i++)
        if (cc_text_starts_with(annotations.items[i].key, PREPARED_PREFIX))
            add_reference(search->needs, annotations.items[i].value, (struct cc_upgrade_need){.owner = "a snapshot"});
    bool has_unprepared_image = cc_strmap_has(&annotations, CC_ANNOTATION_BASE_IMAGE) &&
                                !cc_strmap_has(&annotations, CC_ANNOTATION_PREPARED_IMAGE) &&
                                !cc_strmap_has(&annotations, CC_ANNOTATION_PREPARED_DISK);

    return has_unprepared_image && !search->needs->may_be_same_registry ? add_cloud_image(search, need, err) : 0;
}

CC_YIELDS static int search_one(void *ctx, size_t number, struct cc_err *err) {
    struct search *search = ctx;
    const struct cc_registry *registry = search->registry;
    const struct cc_upgrade_need need = search->needs->items[search->first + number];
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    struct cc_err why = {0};
    const char *note = "";
    int rc = !registry   ? 0
             : *need.tag ? read_tag(search, need, &note, &why)
                         : registry->ops->list_tags(registry->ctx, need.repository, &arena, &tags, &why);

    if (rc == 0 && cc_strlist_has(&tags, CC_TAG_BASE))
        rc = read_tag(search, (struct cc_upgrade_need){need.repository, CC_TAG_BASE, .recorded = ""}, &note, &why);
    /* A tenant can choose a name that the registry refuses. That must not hide what else it lacks. */
    if (need.is_named_by_tenant && (rc == CC_INVALID || rc == CC_DENIED || rc == CC_PROTOCOL || rc == CC_LIMIT)) {
        note = " (it cannot be read)";
        rc = 0;
    }
    if (rc != 0 && err)
        *err = why;
    if (rc == 0 && note && tags.count == 0)
        cc_strlist_add(&search->missing, &search->needs->arena,
                       cc_arena_printf(&search->needs->arena, "%s of %s%s", name_of(need, &arena), need.owner, note));
    return rc;
}

int cc_upgrade_needs_find_missing(struct cc_upgrade_needs *needs, const struct cc_registry *registry,
                                  struct cc_strlist *ret, struct cc_err *err) {
    struct search search = {.needs = needs, .registry = registry};
    size_t snapshots = needs->count;
    int rc = cc_for_each(snapshots, READS_AT_ONCE, search_one, &search, err);

    search.first = snapshots;
    if (rc == 0)
        rc = cc_for_each(needs->count - snapshots, READS_AT_ONCE, search_one, &search, err);
    if (rc != 0)
        return rc;
    cc_strlist_sort(&search.missing);
    *ret = search.missing;
    return 0;
}
