#include "programs/only_copies.h"

#include <fnmatch.h>
#include <stdlib.h>

#include "api/cocoonset.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "meta/vm_name.h"
#include "meta/vm_name_hash.h"
#include "meta/vm_spec.h"
#include "oci/http_registry.h"
#include "oci/snapshot.h"
#include "oci/split_blob.h"
#include "system/command.h"
#include "programs/cli.h"
#include "base/file.h"
#include "base/codec.h"

#define JOURNAL_BYTES_MAX ((size_t)8 << 20) /* as in vk-cocoon's snapshots/journal.h */

/* Fork baselines, downloads and captures, also under the short names of vk-cocoon's runtime/snapshot_names.h. The
 * agent removes these too when no pod uses them. */
static bool is_working_copy(const char *name) {
    static const char *const patterns[] = {CC_FORK_PREFIX "vk-*", "vk-pulled-+([0-9a-f])", "vk-*" CC_IMPORT_SUFFIX,
                                           "vk-*" CC_CAPTURE_SUFFIX, "V[FIC]-*"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(patterns); i++)
        if (fnmatch(patterns[i], name, FNM_EXTMATCH) == 0)
            return true;
    return false;
}

static int note_running(void *running, const json_t *item, struct cc_err *err) {
    struct cc_object *object = NULL;

    (void)err;
    if (cc_pod_decode(item, &object, NULL) != 0)
        return 0;
    const struct cc_pod *pod = cc_pod_of(object);

    if (cc_pod_is_managed(pod) && cc_pod_is_ready(pod) && !cc_pod_is_hibernating(pod) &&
        !cc_object_is_deleting(&object->meta) && *cc_pod_annotation(pod, CC_KEY_VM_ID))
        cc_json_set_bool(running, cc_pod_annotation(pod, CC_KEY_VM_NAME), true);
    cc_object_unref(object);
    return 0;
}

/* *ret is not written if the cluster has no registry. */
static int open_registry(const struct ch_host *host, struct cc_http_registry **ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_http_registry_options options = {.user_agent = "cocoon-host"};
    const char *base = cc_text_or(getenv("OCI_REGISTRY"), "none");

    if (cc_text_equal(base, "none"))
        return 0;
    int rc = cc_registry_base_parse(base, &arena, &options.base, err);

    return rc != 0 ? rc : cc_http_registry_new(host->loop, &options, ret, err);
}

CC_YIELDS static bool is_in_registry(const struct ch_host *host, const char *name, const char *id) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *repository, *tag;
    struct cc_http_registry *http = NULL;
    struct cc_err err = {0};
    bool is_there = false;

    if (cc_text_is_empty(id) || !cc_ref_is_relative(name) || open_registry(host, &http, &err) != 0 || !http)
        return false;
    struct cc_registry registry = cc_http_registry_port(http);

    cc_ref_split(name, &arena, &repository, &tag);
    for (const char *const *each = CH_WORDS(CC_TAG_HIBERNATE, tag); *each && !is_there; each++) {
        struct cc_snapshot_identity found = {0};

        is_there = cc_snapshot_identify(&registry, repository, *each, &arena, &found, &err) == 0 &&
                   cc_text_equal(found.snapshot_id, id) &&
                   cc_snapshot_check_blobs(&registry, repository, *each, &err) == 0;
    }
    cc_http_registry_free(http);
    return is_there;
}

/* These two remove the VM names that an object may need from `unowned`. */
static int note_pod(void *unowned, const json_t *pod, struct cc_err *err) {
    (void)err;
    json_object_del(unowned,
                    cc_text_or(cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_VM_NAME), ""));
    return 0;
}

static int note_set(void *unowned, const json_t *set, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const json_t *metadata = cc_json_member(set, "metadata");
    const char *namespace = cc_json_text_dup(metadata, "namespace", &arena);
    const char *name = cc_json_text_dup(metadata, "name", &arena), *vm_name;
    struct cc_reclaim_record hibernated;
    json_t *value;
    void *next;

    (void)err;
    cc_reclaim_parse(cc_json_text_dup(cc_json_member(metadata, "annotations"), CC_KEY_HIBERNATE_RECLAIM, &arena),
                     &arena, &hibernated);
    json_object_foreach_safe (unowned, next, vm_name, value) {
        if (cc_is_vm_name_of_set(namespace, name, vm_name) || cc_strlist_has(&hibernated.vms, vm_name))
            json_object_del(unowned, vm_name);
    }
    return 0;
}

/* Puts the snapshots that are named after a guest, and belong to no pod and no set, into the object `unowned`. */
CC_YIELDS static int find_unowned(const struct ch_host *host, const json_t *snapshots, json_t *unowned,
                                  struct cc_err *err) {
    struct cc_kube_selection pods = {.resource = &cc_pod_resource, .namespace = ""};
    struct cc_kube_selection sets = {.resource = &cc_cocoonset_resource, .namespace = ""};

    for (size_t i = 0; i < json_array_size(snapshots); i++) {
        const char *name = cc_text_or(cc_json_text(json_array_get(snapshots, i), "name"), "");

        if (cc_vm_name_may_be_derived(name))
            cc_json_set_bool(unowned, name, true);
    }
    int rc = json_object_size(unowned) ? cc_kube_list(&host->kube, &sets, note_set, NULL, unowned, NULL, err) : 0;

    return rc != 0 || !json_object_size(unowned) ? rc
                                                 : cc_kube_list(&host->kube, &pods, note_pod, NULL, unowned, NULL, err);
}

/* A guest with that tag is not deleted: it resumes when its set is restored. Without a registry, that is unknown. */
CC_YIELDS static bool has_no_hibernate_tag(const struct ch_host *host, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity found = {0};
    struct cc_http_registry *http = NULL;
    struct cc_err err = {0};

    if (open_registry(host, &http, &err) != 0 || !http)
        return false;
    struct cc_registry registry = cc_http_registry_port(http);
    int rc = cc_snapshot_identify(&registry, name, CC_TAG_HIBERNATE, &arena, &found, &err);

    cc_http_registry_free(http);
    return rc == CC_NOT_FOUND;
}

/* Puts the status of each hibernated guest into the object `hibernated`, by its VM name. */
static int note_hibernated(void *hibernated, const json_t *set, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *namespace = cc_json_text_dup(cc_json_member(set, "metadata"), "namespace", &arena);
    const json_t *guests = cc_json_path(set, "status", "guests", NULL), *guest;
    size_t i;

    (void)err;
    json_array_foreach (guests, i, guest) {
        if (cc_json_bool(guest, "hibernated"))
            cc_json_set_new(hibernated, cc_vm_name(namespace, cc_json_text_dup(guest, "podName", &arena), &arena),
                            json_deep_copy(guest));
    }
    return 0;
}

/* The guest has run in another VM since, and the registry has all that the node of that VM has saved. vk-cocoon names
 * the VM in the description of each save. guest may be NULL. */
CC_YIELDS static bool is_superseded(const struct ch_host *host, const json_t *snapshot, const json_t *guest) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *name = cc_json_text(snapshot, "name"), *description = cc_json_text_dup(snapshot, "description", &arena);
    const char *last_id = cc_json_text(guest, "vmID"), *last_node = cc_json_text(guest, "nodeName");
    struct cc_snapshot_identity tagged = {0};
    struct cc_http_registry *http = NULL;
    struct cc_err err = {0};

    if (cc_text_is_empty(last_id) || cc_text_is_empty(last_node) || !cc_text_starts_with(description, "vk-cocoon ") ||
        cc_text_contains(description, last_id) || open_registry(host, &http, &err) != 0 || !http)
        return false;
    struct cc_registry registry = cc_http_registry_port(http);
    bool is_stored = cc_snapshot_identify(&registry, name, CC_TAG_HIBERNATE, &arena, &tagged, &err) == 0 &&
                     cc_text_equal(tagged.from_node, last_node) &&
                     cc_snapshot_check_blobs(&registry, name, CC_TAG_HIBERNATE, &err) == 0;

    cc_http_registry_free(http);
    return is_stored;
}

int ch_check_no_only_copies(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_kube_selection pods = {.resource = &cc_pod_resource, .namespace = ""};
    json_t *snapshots cc_cleanup(cc_json_decref_p) = NULL;
    json_t *running cc_cleanup(cc_json_decref_p) = json_object();
    json_t *unowned cc_cleanup(cc_json_decref_p) = json_object();
    json_t *hibernated cc_cleanup(cc_json_decref_p) = json_object();
    struct cc_kube_selection sets = {.resource = &cc_cocoonset_resource, .namespace = ""};
    int rc = ch_cli_list_snapshots(host, &snapshots, err);

    if (snapshots)
        rc = cc_kube_list(&host->kube, &pods, note_running, NULL, running, NULL, err);
    if (rc == 0)
        rc = find_unowned(host, snapshots, unowned, err);
    if (rc == 0 && json_array_size(snapshots) > 0)
        cc_ignore(cc_kube_list(&host->kube, &sets, note_hibernated, NULL, hibernated, NULL, &(struct cc_err){0}),
                  "no copy counts as superseded then");
    for (size_t i = 0; rc == 0 && i < json_array_size(snapshots); i++) {
        const json_t *snapshot = json_array_get(snapshots, i);
        const char *name = cc_json_text_dup(snapshot, "name", &arena), *id = cc_json_text_dup(snapshot, "id", &arena);

        if (!is_working_copy(name) && !(*name && cc_json_bool(running, name)) &&
            !(cc_json_bool(unowned, name) && has_no_hibernate_tag(host, name)) && !is_in_registry(host, name, id) &&
            !is_superseded(host, snapshot, cc_json_member(hibernated, name)))
            rc = cc_err_set(err, CC_EXISTS,
                            "this host may have the only copy of snapshot %s: resume its guest and drain the host, or "
                            "discard it there with `COCOON_ROOT_DIR=%s %s snapshot rm %s`",
                            name, host->root_directory, ch_path(host, CH_CLI, &arena), id);
    }
    return rc;
}

/* part (may be NULL): the image `name` itself, or the disk that was built from it. The names of those that belong in
 * the registry end with their digest. */
CC_YIELDS static int check_image(const struct ch_host *host, struct cc_registry registry, const char *name,
                                 const char *part, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const size_t digits = CC_SHA256_HEX_BYTES - 1;
    bool is_stored = false;

    if (!part || strlen(part) < digits ||
        fnmatch("@(prepared.invalid/plain|prepared-images):*", part, FNM_EXTMATCH) != 0)
        return 0;
    const char *digest = cc_arena_printf(&arena, "sha256:%s", part + strlen(part) - digits);
    int rc = registry.ops->has_blob(registry.ctx, "prepared-images", digest, &is_stored, err);

    if (rc != 0 || is_stored)
        return rc;
    const char *tag = cc_arena_printf(&arena, "%s%s", cc_text_starts_with(part, "prepared.invalid/") ? "plain-" : "",
                                      strchr(part, ':') + 1);

    rc = cc_split_blob_check(&registry, "prepared-images", tag, err);
    if (rc != CC_NOT_FOUND && rc != CC_PROTOCOL)
        return rc;
    rc = ch_cli_find_image(host, name, err);
    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    return cc_err_set(err, CC_EXISTS,
                      "this host may have the only copy of image %s: restore it in the registry, or discard it with "
                      "`COCOON_ROOT_DIR=%s %s image rm %s`",
                      part, host->root_directory, ch_path(host, CH_CLI, &arena), name);
}

int ch_check_no_only_images(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_buf text cc_cleanup(cc_buf_done);
    json_t *journal cc_cleanup(cc_json_decref_p) = NULL, *state;
    struct cc_http_registry *http = NULL;
    const char *name;

    cc_buf_init(&text, JOURNAL_BYTES_MAX);
    int rc = cc_file_read(cc_arena_printf(&arena, "%s/vk-cocoon.images", host->root_directory), &text, err);

    if (rc == CC_NOT_FOUND)
        return 0;
    if (rc == 0)
        rc = cc_json_parse(text.data, text.len, JOURNAL_BYTES_MAX, &journal, err);
    if (rc == 0)
        rc = open_registry(host, &http, err);
    json_object_foreach (cc_json_member(journal, "copies"), name, state) {
        const char *parts[] = {cc_json_text(cc_json_member(journal, "disks"), name), name};

        for (size_t i = 0; rc == 0 && http && i < CC_ARRAY_LENGTH(parts); i++)
            rc = check_image(host, cc_http_registry_port(http), name, parts[i], err);
    }
    cc_http_registry_free(http);
    return rc;
}
