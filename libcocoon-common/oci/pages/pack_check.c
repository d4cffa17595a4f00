#include "oci/pack_check.h"

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "oci/manifest_blobs.h"
#include "oci/media_types.h"
#include "oci/page_fetch.h"

struct cc_checked_packs {
    json_t *trusted_until; /* monotonic nanoseconds by key_of, oldest entry first; a damaged pack's has passed */
    int64_t trust_ms;
};

struct cc_checked_packs *cc_checked_packs_new(int64_t trust_ms) {
    struct cc_checked_packs *packs = CC_NEW(struct cc_checked_packs);
    packs->trusted_until = json_object();
    packs->trust_ms = trust_ms;
    return packs;
}

void cc_checked_packs_free(struct cc_checked_packs *packs) {
    if (packs)
        json_decref(packs->trusted_until);
    free(packs);
}

/* The caller frees it. */
static char *key_of(const char *repository, const char *digest) {
    return cc_xasprintf("%s@%s", cc_text_or(repository, ""), digest);
}

static void put(struct cc_checked_packs *packs, const char *repository, const char *digest, bool is_intact) {
    char *key cc_cleanup(cc_free_p) = key_of(repository, digest);
    json_t *entries = packs->trusted_until;
    /* An entry outlasts its trust, because cc_checked_packs_add_uploaded takes a pack without one for new. */
    int64_t useless_ns = cc_mono_add_ms(cc_now_mono(), -packs->trust_ms).ns;
    json_object_del(entries, key);
    for (void *oldest = json_object_iter(entries); oldest; oldest = json_object_iter(entries)) {
        if (json_object_size(entries) < CC_CHECKED_PACKS_MAX &&
            json_integer_value(json_object_iter_value(oldest)) > useless_ns)
            break;
        json_object_del(entries, json_object_iter_key(oldest));
    }
    cc_json_set_int(entries, key, cc_mono_add_ms(cc_now_mono(), is_intact ? packs->trust_ms : 0).ns);
}

void cc_checked_packs_put(struct cc_checked_packs *packs, const char *repository, const char *digest, bool is_intact) {
    if (!packs)
        return;
    put(packs, repository, digest, is_intact);
    put(packs, NULL, digest, is_intact);
}

static bool is_pack(const struct cc_descriptor *blob) {
    return cc_text_starts_with(blob->media_type, CC_TYPE_PACK);
}

void cc_checked_packs_add_uploaded(struct cc_checked_packs *packs, const char *repository,
                                   const struct cc_manifest *manifest) {
    for (size_t i = 0; packs && i < manifest->layer_count; i++) {
        const struct cc_descriptor *layer = &manifest->layers[i];
        char *key cc_cleanup(cc_free_p) = key_of(NULL, layer->digest);
        if (is_pack(layer) && !json_object_get(packs->trusted_until, key))
            cc_checked_packs_put(packs, repository, layer->digest, true);
    }
}

void cc_checked_packs_add_pulled(struct cc_checked_packs *packs, const char *digest) {
    if (packs)
        put(packs, NULL, digest, true);
}

bool cc_checked_packs_trust(const struct cc_checked_packs *packs, const char *repository, const char *digest) {
    char *key cc_cleanup(cc_free_p) = key_of(repository, digest);
    return packs && cc_now_mono().ns < cc_json_int(packs->trusted_until, key, 0);
}

static CC_NO_YIELD int count_bytes(void *total, const void *bytes CC_UNUSED, size_t count,
                                   struct cc_err *err CC_UNUSED) {
    *(int64_t *)total += (int64_t)count;
    return 0;
}

/* Bytes can be damaged on their way, so the blob is read twice. PROTOCOL also stands for a response that was cut short
 * and for the error page of a proxy, which prove nothing about the blob. */
static CC_YIELDS int read_blob(const struct cc_page_source *source, const struct cc_descriptor *blob,
                               struct cc_err *err) {
    int64_t total = 0;
    const struct cc_writer sink = {count_bytes, &total};
    int rc = cc_page_fetch_blob(source, blob->digest, blob->size, &sink, err);
    if (rc != CC_PROTOCOL)
        return rc;
    total = 0;
    rc = cc_page_fetch_blob(source, blob->digest, blob->size, &sink, err);
    if (rc != CC_PROTOCOL)
        return rc;
    struct cc_err probe = {0};
    bool is_damaged =
        total == blob->size ||
        cc_snapshot_is_unusable(
            cc_registry_check_blob(source->registry, source->repository, blob->digest, blob->size, &probe), &probe);
    return is_damaged ? cc_snapshot_unusable(err, rc) : rc;
}

struct reading {
    struct cc_page_source source;
    struct cc_checked_packs *packs;
};

static CC_YIELDS int read_and_note(void *ctx, const struct cc_descriptor *blob, struct cc_err *err) {
    const struct reading *reading = ctx;
    int rc = read_blob(&reading->source, blob, err);
    if (is_pack(blob) && (rc == 0 || rc == CC_PROTOCOL))
        cc_checked_packs_put(reading->packs, reading->source.repository, blob->digest, rc == 0);
    return rc;
}

int cc_manifest_read_blobs(const struct cc_registry *registry, const char *repository,
                           const struct cc_manifest *manifest, struct cc_checked_packs *packs,
                           struct cc_pull_counts *counts, struct cc_err *err) {
    struct reading reading = {.source = {.registry = registry, .repository = repository, .counts = counts},
                              .packs = packs};
    return cc_manifest_for_each_blob(manifest, CC_PAGE_FETCHES_AT_ONCE, read_and_note, &reading, err);
}
