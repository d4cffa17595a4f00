#include "provider/host/fork_captures.h"

#include <stddef.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/local_capture.h"
#include "meta/only_copy.h"
#include "obs/log.h"
#include "provider/host/vms.h"
#include "provider/state/access.h"

#define CALL_MS 10000
#define CONFLICTS_MAX 3

static const struct {
    const char *key;
    size_t offset;
} TEXTS[] = {
    {"namespace", offsetof(struct vk_fork_subject, namespace)},
    {"snapshot", offsetof(struct vk_fork_subject, object)},
    {"tag", offsetof(struct vk_fork_subject, tag)},
    {"id", offsetof(struct vk_fork_subject, id)},
    {"vmName", offsetof(struct vk_fork_subject, vm_name)},
    {"image", offsetof(struct vk_fork_subject, image)},
    {"mode", offsetof(struct vk_fork_subject, mode)},
    {"size", offsetof(struct vk_fork_subject, size)},
    {"key", offsetof(struct vk_fork_subject, key_name)},
};

static const char **text_of(struct vk_fork_subject *subject, size_t index) {
    return (const char **)(void *)((char *)subject + TEXTS[index].offset);
}

static json_t *encode(struct vk_fork_subject subject) {
    json_t *record = json_object();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(TEXTS); i++)
        cc_json_set_text_nonempty(record, TEXTS[i].key, *text_of(&subject, i));
    cc_json_set_new(record, "annotations", cc_json_from_strmap(&subject.annotations));
    return record;
}

static void decode(const json_t *record, struct vk_fork_capture *capture) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(TEXTS); i++)
        *text_of(&capture->of, i) = cc_json_text_dup(record, TEXTS[i].key, &capture->arena);
    cc_json_strmap(cc_json_member(record, "annotations"), &capture->arena, &capture->of.annotations);
    capture->may_have_written = cc_json_bool(record, "mayHaveWritten");
}

/* No pod may name a snapshot of this form, and the snapshot GC removes one that a crash has left without a record. */
static struct vk_fork_capture *add(struct vk_provider *provider, const json_t *record) {
    struct vk_fork_capture *capture = CC_NEW(struct vk_fork_capture);
    char digest[CC_DIGEST_BYTES];

    decode(record, capture);
    const char *purpose = cc_arena_printf(&capture->arena, "local %s/%s", capture->of.namespace, capture->of.tag);

    cc_digest_of(purpose, strlen(purpose), digest);
    capture->name =
        cc_arena_printf(&capture->arena, VK_PULLED_PREFIX "%.*s", VK_PULLED_DIGITS, strchr(digest, ':') + 1);
    capture->provider = provider;
    capture->next = provider->fork_captures.first;
    provider->fork_captures.first = capture;
    vk_snapshot_lease_take(provider->options.snapshots, capture->name, &capture->lease);
    return capture;
}

static void drop(struct vk_fork_capture *capture) {
    struct vk_fork_capture **link = &capture->provider->fork_captures.first;

    while (*link != capture)
        link = &(*link)->next;
    *link = capture->next;
    vk_snapshot_lease_release(&capture->lease);
    cc_arena_done(&capture->arena);
    json_decref(capture->heritage);
    free(capture->error);
    free(capture);
}

void vk_fork_captures_load(struct vk_provider *provider) {
    const struct vk_journal *journal = &provider->options.capture_journal;
    json_t *records cc_cleanup(cc_json_decref_p) = journal->load ? journal->load(journal->ctx) : NULL, *record;
    const char *name;

    json_object_foreach (records, name, record)
        if (!cc_text_is_empty(cc_json_text(record, "id")))
            add(provider, record);
    provider->fork_captures.is_unlisted = true;
}

void vk_fork_captures_free(struct vk_provider *provider) {
    for (struct vk_fork_capture *capture = provider->fork_captures.first, *next; capture; capture = next) {
        next = capture->next;
        drop(capture);
    }
}

struct vk_fork_capture *vk_fork_capture_find(const struct vk_provider *provider, const char *namespace,
                                             const char *tag) {
    struct vk_fork_capture *capture = provider->fork_captures.first;

    while (capture && !(cc_text_equal(capture->of.namespace, namespace) && cc_text_equal(capture->of.tag, tag)))
        capture = capture->next;
    return capture;
}

int vk_fork_capture_begin(struct vk_provider *provider, const char *namespace, const char *object, const char *tag,
                          struct vk_fork_capture **ret, struct cc_err *err) {
    size_t all = 0, own = 0;

    for (const struct vk_fork_capture *other = provider->fork_captures.first; other; other = other->next) {
        all++;
        own += cc_text_equal(other->of.namespace, namespace);
    }
    if (!provider->options.capture_journal.store)
        return cc_err_set(err, CC_UNSUPPORTED, "this node keeps no local captures");
    if (all >= VK_FORK_CAPTURES_MAX || own >= VK_FORK_CAPTURES_OF_NAMESPACE_MAX)
        return cc_err_set(err, CC_LIMIT,
                          "a node keeps %d local captures, and %d for one namespace; this one is uploaded instead",
                          VK_FORK_CAPTURES_MAX, VK_FORK_CAPTURES_OF_NAMESPACE_MAX);
    json_t *record cc_cleanup(cc_json_decref_p) =
        encode((struct vk_fork_subject){.namespace = namespace, .object = object, .tag = tag});

    *ret = add(provider, record);
    return 0;
}

/* --- the journal and the Node ------------------------------------------------------------------------------------- */

/* pending: gets `subject`, which no other fiber may see before it is stored. The caller holds the lock. */
CC_YIELDS static int store(struct vk_provider *provider, const struct vk_fork_capture *pending,
                           const struct vk_fork_subject *subject, struct cc_err *err) {
    const struct vk_journal *journal = &provider->options.capture_journal;
    json_t *records cc_cleanup(cc_json_decref_p) = json_object();

    for (const struct vk_fork_capture *capture = provider->fork_captures.first; capture; capture = capture->next) {
        if (!*capture->of.id && capture != pending)
            continue;
        json_t *record = encode(capture == pending ? *subject : capture->of);

        cc_json_set_bool(record, "mayHaveWritten", capture->may_have_written);
        cc_json_set_new(records, capture->name, record);
    }
    return journal->store(journal->ctx, records, err) == 0 ? 0 : cc_err_wrap(err, "store the list of local captures");
}

int vk_fork_captures_store(struct vk_provider *provider, struct cc_err *err) {
    int rc = cc_mutex_lock(&provider->fork_captures.journal_lock, err);

    if (rc != 0)
        return rc;
    rc = store(provider, NULL, NULL, err);
    cc_mutex_unlock(&provider->fork_captures.journal_lock);
    return rc;
}

int vk_fork_capture_commit(struct vk_fork_capture *capture, const struct vk_fork_subject *subject, struct cc_err *err) {
    struct vk_fork_captures *all = &capture->provider->fork_captures;
    json_t *record cc_cleanup(cc_json_decref_p) = encode(*subject);
    int rc = cc_mutex_lock(&all->journal_lock, err);

    if (rc != 0)
        return rc;
    rc = store(capture->provider, capture, subject, err);
    if (rc == 0) {
        decode(record, capture);
        all->is_unlisted = true;
        cc_event_set(&all->review_is_due);
    }
    cc_mutex_unlock(&all->journal_lock);
    return rc;
}

/* Without its id it is neither listed nor stored, and still keeps a new save from taking its name. */
void vk_fork_capture_remove(struct vk_fork_capture *capture) {
    struct vk_provider *provider = capture->provider;
    struct cc_err err = {0};

    capture->of.id = "";
    provider->fork_captures.is_unlisted = true;
    vk_snapshot_lease_release(&capture->lease);
    if (vk_local_snapshot_remove(provider->options.snapshots, capture->name, &err) != 0)
        cc_log_warn("local capture not removed, it is left to the snapshot GC", CC_KV("snapshot", capture->name),
                    CC_KV("error", err.msg));
    drop(capture);
    cc_ignore(vk_fork_captures_store(provider, &(struct cc_err){0}), "the next process removes it again");
}

bool vk_fork_captures_have_only_copy(const struct vk_provider *provider) {
    for (const struct vk_fork_capture *capture = provider->fork_captures.first; capture; capture = capture->next)
        if (*capture->of.id && !capture->is_lost && capture->durable_since.ns == 0)
            return true;
    return false;
}

/* NULL if there are none. The caller frees it. */
static char *describe_all(const struct vk_provider *provider) {
    json_t *reports cc_cleanup(cc_json_decref_p) = json_object();

    for (const struct vk_fork_capture *capture = provider->fork_captures.first; capture; capture = capture->next) {
        const struct cc_capture_report report = {.id = capture->of.id,
                                                 .size = capture->of.size,
                                                 .error = cc_text_or(capture->error, ""),
                                                 .is_encrypted = *capture->of.key_name != '\0',
                                                 .is_uploaded = capture->is_uploaded,
                                                 .is_lost = capture->is_lost,
                                                 .lacks_space = capture->lacks_space};

        if (*report.id)
            cc_json_set_new(reports, capture->of.tag, cc_capture_report_encode(&report));
    }
    return json_object_size(reports) > 0 ? cc_json_dump_sorted(reports) : NULL;
}

CC_YIELDS static int list_once(struct vk_provider *provider, struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = provider->options.node_name};
    json_t *node cc_cleanup(cc_json_decref_p) = NULL;
    CC_DEADLINE_MS(CALL_MS);
    int rc = cc_kube_get(provider->options.kube, &ref, &node, err);

    if (rc != 0)
        return rc;
    const json_t *metadata = cc_json_member(node, "metadata");
    const char *listed = cc_json_text(cc_json_member(metadata, "annotations"), CC_KEY_LOCAL_CAPTURES);
    char *wanted cc_cleanup(cc_free_p) = describe_all(provider);

    provider->fork_captures.is_unlisted = false;
    if (cc_text_equal(cc_text_or(wanted, ""), cc_text_or(listed, "")))
        return 0;
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s*, s:{s:s?, s:s*}}}", "metadata", "resourceVersion",
                  cc_json_text(metadata, "resourceVersion"), "annotations", CC_KEY_LOCAL_CAPTURES, wanted,
                  CC_KEY_ONLY_COPY, vk_fork_captures_have_only_copy(provider) ? "true" : NULL);

    return cc_kube_patch(provider->options.kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

void vk_fork_captures_list(struct vk_provider *provider) {
    struct vk_fork_captures *all = &provider->fork_captures;
    struct cc_err err = {0};
    int rc = CC_CONFLICT;

    if (cc_mutex_lock(&all->node_lock, NULL) != 0)
        return;
    for (int attempt = 0; attempt < CONFLICTS_MAX && rc == CC_CONFLICT; attempt++)
        rc = list_once(provider, &err);
    all->is_unlisted |= rc != 0;
    cc_mutex_unlock(&all->node_lock);
    if (rc != 0 && rc != CC_CANCELED)
        cc_log_warn("local captures not listed on the Node, it is retried", CC_KV("error", err.msg));
}

/* --- their use ---------------------------------------------------------------------------------------------------- */

void vk_fork_capture_set_error(struct vk_fork_capture *capture, const char *error) {
    free(capture->error);
    capture->error = error ? cc_utf8_publishable(error, VK_FORK_CAPTURE_ERROR_BYTES) : NULL;
    capture->provider->fork_captures.is_unlisted = true;
    cc_event_set(&capture->provider->fork_captures.review_is_due);
}

int vk_fork_capture_verify(struct vk_provider *provider, const char *namespace, const char *tag,
                           struct vk_snapshot_record **ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct vk_fork_capture *capture = vk_fork_capture_find(provider, namespace, tag);
    struct cc_snapshot_key key;

    if (!capture || !*capture->of.id || capture->is_lost)
        return cc_err_set(err, CC_NOT_FOUND, "node %s has no capture %.80s of namespace %s",
                          provider->options.node_name, tag, namespace);
    const char *id = cc_arena_strdup(&arena, capture->of.id), *key_name = cc_arena_strdup(&arena, capture->of.key_name);
    int rc = vk_snapshot_inspect(provider, cc_arena_strdup(&arena, capture->name), ret, err);

    if (rc != 0)
        return rc;
    if (!*ret || !cc_text_equal((*ret)->id, id))
        rc = cc_err_set(err, CC_PROTOCOL, "its local snapshot is gone from the host");
    else if (*key_name)
        rc = vk_keys_get_durable(vk_snapshots_keys(provider->options.snapshots), key_name, &key, err);
    if (rc != CC_PROTOCOL)
        return rc;
    capture = vk_fork_capture_find(provider, namespace, tag);
    if (capture && cc_text_equal(capture->of.id, id)) {
        capture->is_lost = true;
        vk_fork_capture_set_error(capture, err->msg);
    }
    return cc_err_set(err, CC_NOT_FOUND, "capture %s is lost: %s", tag, cc_arena_strdup(&arena, err->msg));
}
