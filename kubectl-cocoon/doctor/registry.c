/* The check `registry` of `kubectl cocoon doctor`: what the daemons do with a snapshot, done with a two-byte artifact.
 */
#include "doctor/checks.h"

#include <inttypes.h>
#include <stdlib.h>

#include "aio/fiber.h"
#include "base/text.h"
#include "cluster/registry.h"
#include "oci/delete_tag.h"
#include "oci/exposure.h"
#include "oci/media_types.h"

#define BLOB_BYTES ((int64_t)sizeof CC_EMPTY_JSON - 1)
#define BLOB_DESCRIPTOR "{\"mediaType\":\"" CC_TYPE_OCI_EMPTY "\",\"digest\":\"" CC_EMPTY_JSON_DIGEST "\",\"size\":2}"
#define CREDENTIALS "(registry.existingSecret in the chart, `docker login` for the plugin)"

struct probe {
    const struct cc_registry *registry;
    const char *tag;          /* random, so that two runs do not disturb each other */
    const char *manifests[2]; /* the second overwrites the first */
    size_t blob_offset;
    bool is_pushed, is_overwritten;
    struct cc_tag_deletion deletion;
};

/* --- steps -------------------------------------------------------------------------------------------------------- */

/* The operator asks this about each new VM, whose repository does not exist yet. */
CC_YIELDS static int look_up_missing_tag(struct probe *probe, struct cc_err *err) {
    bool is_present = false;
    int rc = cc_registry_has_tag(probe->registry, KC_DOCTOR_REPOSITORY, CC_TAG_HIBERNATE, &is_present, err);

    return rc == 0 && is_present ? cc_err_set(err, CC_PROTOCOL, "it reports a tag that was never pushed") : rc;
}

CC_NO_YIELD static int read_blob_body(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct probe *probe = (struct probe *)ctx;
    size_t left = (size_t)BLOB_BYTES - probe->blob_offset;

    (void)err;
    *ret_count = left < capacity ? left : capacity;
    memcpy(bytes, &CC_EMPTY_JSON[probe->blob_offset], *ret_count);
    probe->blob_offset += *ret_count;
    return 0;
}

static int rewind_blob_body(void *ctx) {
    ((struct probe *)ctx)->blob_offset = 0;
    return 0;
}

CC_YIELDS static int put_manifest(struct probe *probe, const char *manifest, struct cc_err *err) {
    return probe->registry->ops->put_manifest(probe->registry->ctx, KC_DOCTOR_REPOSITORY, probe->tag,
                                              CC_TYPE_OCI_MANIFEST, manifest, strlen(manifest), err);
}

CC_YIELDS static int push(struct probe *probe, struct cc_err *err) {
    const struct cc_reader body = {read_blob_body, probe};
    /* Forced, because the blob of an earlier run would hide that uploads fail. */
    int rc = probe->registry->ops->put_blob(probe->registry->ctx, KC_DOCTOR_REPOSITORY, CC_EMPTY_JSON_DIGEST,
                                            BLOB_BYTES, &body, rewind_blob_body, true, err);

    if (rc != 0)
        return rc;
    /* Also after an error: the manifest may have been stored. */
    probe->is_pushed = true;
    return put_manifest(probe, probe->manifests[0], err);
}

CC_YIELDS static int overwrite(struct probe *probe, struct cc_err *err) {
    int rc = put_manifest(probe, probe->manifests[1], err);

    probe->is_overwritten = rc == 0;
    return rc;
}

CC_YIELDS static int read_back(struct probe *probe, struct cc_err *err) {
    struct cc_manifest_bytes manifest cc_cleanup(cc_manifest_bytes_done) = {0};
    struct cc_buf blob cc_cleanup(cc_buf_done);

    cc_buf_init(&blob, (size_t)BLOB_BYTES);
    int rc = probe->registry->ops->get_manifest(probe->registry->ctx, KC_DOCTOR_REPOSITORY, probe->tag, &manifest, err);
    if (rc != 0)
        return rc;
    if (!cc_text_equal(manifest.body.data, probe->manifests[1]))
        return cc_err_set(err, CC_PROTOCOL, "it returns another manifest than the one that was pushed last");
    return cc_registry_read_blob(probe->registry, KC_DOCTOR_REPOSITORY, CC_EMPTY_JSON_DIGEST, BLOB_BYTES, &blob, err);
}

CC_YIELDS static int delete_tag(struct probe *probe, struct cc_err *err) {
    bool is_present = false;
    int rc = cc_registry_delete_tag_reporting(probe->registry, KC_DOCTOR_REPOSITORY, probe->tag, &probe->deletion, err);

    probe->is_pushed = false;
    if (rc == 0)
        rc = cc_registry_has_tag(probe->registry, KC_DOCTOR_REPOSITORY, probe->tag, &is_present, err);
    return rc == 0 && is_present ? cc_err_set(err, CC_PROTOCOL, "it accepted the delete, but still has the tag") : rc;
}

static const struct step {
    CC_YIELDS int (*run)(struct probe *probe, struct cc_err *err);
    const char *action;
    const char *right;  /* needed when the registry answers 401 or 403 */
    const char *remedy; /* for its other refusals */
} steps[] = {
    {.run = look_up_missing_tag,
     .action = "look up a tag",
     .right = "pull",
     .remedy = "check that registry.url (OCI_REGISTRY) names an OCI registry"},
    {.run = push,
     .action = "push",
     .right = "push",
     .remedy = "the registry must be writable, have free space, accept OCI artifacts and create repositories on push"},
    {.run = overwrite,
     .action = "overwrite a tag",
     .right = "push and overwrite tags",
     .remedy = "turn off tag immutability for these repositories"},
    {.run = read_back,
     .action = "read back what was pushed",
     .right = "pull",
     .remedy =
         "bypass any cache or mirror in front of the registry, and check that its blob storage is reachable from here"},
    {.run = delete_tag,
     .action = "delete a tag",
     .right = "delete",
     .remedy = "enable deletes in the registry, and exempt these repositories from retention"},
};

/* --- verdict ------------------------------------------------------------------------------------------------------ */

static const char *remedy_for(const struct step *step, const struct cc_err *why, struct cc_arena *arena) {
    bool is_unreachable = why->code == CC_UNAVAILABLE || why->code == CC_TIMEOUT || why->code == CC_OUTCOME_UNKNOWN;

    if (why->code == CC_DENIED)
        return cc_arena_printf(arena, "use credentials that may %s " CREDENTIALS, step->right);
    if (why->code == CC_THROTTLED)
        return "raise the registry's rate limit, or use an account with a higher one";
    if (is_unreachable && cc_text_contains_fold(why->msg, "certificate"))
        return "trust the registry's CA (registry.caConfigMap in the chart, SSL_CERT_FILE for the plugin)";
    if (is_unreachable && step == &steps[0])
        return "check registry.url (OCI_REGISTRY), that the registry runs, and the DNS, proxy and firewall on the way";
    return step->remedy;
}

/* Also after an interrupt. Errors are dropped: the verdict names the cause already. */
CC_YIELDS static enum kc_replaced clean_up(const struct probe *probe) {
    const struct cc_registry *registry = probe->registry;
    struct cc_err ignored = {0};
    char digest[CC_DIGEST_BYTES];

    CC_SHIELD_MS(KC_CALL_MS);
    if (probe->is_pushed)
        cc_ignore(cc_registry_delete_tag_if_present(registry, KC_DOCTOR_REPOSITORY, probe->tag, NULL, &ignored),
                  "best effort");
    cc_digest_of(probe->manifests[0], strlen(probe->manifests[0]), digest);
    return probe->is_overwritten ? kc_delete_replaced(registry, KC_DOCTOR_REPOSITORY, digest) : KC_REPLACED_UNKNOWN;
}

/* The tag reads as absent by now. If the registry still has a manifest there, it is a tombstone. */
CC_YIELDS static void report_success(struct kc_doctor *doctor, const struct probe *probe, const char *base) {
    struct cc_err why = {0};
    bool has_tombstone = false;
    int rc = probe->registry->ops->has_manifest(probe->registry->ctx, KC_DOCTOR_REPOSITORY, probe->tag, &has_tombstone,
                                                NULL, NULL, &why);

    if (rc != 0)
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_FAILED, remedy_for(&steps[0], &why, &doctor->app->arena),
                      "%s: cannot look up the deleted tag: %s", base, why.msg);
    else if (has_tombstone || probe->deletion.storage_kept)
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_WARNING,
                      "enable deletes in the registry, or give it a retention policy that removes untagged manifests",
                      "%s does not delete manifests: a dropped snapshot reads as absent, but its storage is not freed",
                      base);
    else
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_OK, NULL, "%s: pushed, read and deleted a probe artifact", base);
}

enum kc_replaced kc_doctor_probe_registry(struct kc_doctor *doctor, const struct cc_registry *registry,
                                          const char *base) {
    struct cc_arena *arena = &doctor->app->arena;
    struct probe probe = {.registry = registry, .tag = cc_arena_printf(arena, "probe-%016" PRIx64, cc_random())};
    struct cc_err why = {0};
    int rc = 0;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(probe.manifests); i++)
        probe.manifests[i] =
            cc_arena_printf(arena,
                            "{\"schemaVersion\":2,\"mediaType\":\"" CC_TYPE_OCI_MANIFEST
                            "\",\"artifactType\":\"" CC_TYPE_PROBE "\",\"config\":" BLOB_DESCRIPTOR
                            ",\"layers\":[" BLOB_DESCRIPTOR "],\"annotations\":{\"cocoonstack.probe\":\"%s-%zu\"}}",
                            probe.tag, i);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(steps) && rc == 0; i++) {
        rc = steps[i].run(&probe, &why);
        if (rc != 0)
            kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_FAILED, remedy_for(&steps[i], &why, arena), "%s: cannot %s: %s",
                          base, steps[i].action, why.msg);
    }
    if (rc == 0)
        report_success(doctor, &probe, base);
    enum kc_replaced replaced = clean_up(&probe);

    return rc == 0 ? replaced : KC_REPLACED_UNKNOWN;
}

static bool is_true(const char *text) {
    bool value = false;

    return text && cc_parse_bool(text, &value) && value;
}

/* The same probe as the daemons', so that the findings agree. An operator without a Deployment is taken to have this
 * process's variables. */
CC_YIELDS static void check_exposure(struct kc_doctor *doctor, const struct cc_registry *registry, const char *base) {
    const char *declared = kc_doctor_operator_setting(doctor, CC_EXPOSURE_VARIABLE);
    bool is_open = false;

    if (is_true(declared ? declared : getenv(CC_EXPOSURE_VARIABLE)))
        return;
    cc_ignore(cc_exposure_probe(registry, &is_open, &(struct cc_err){0}), "the other probe reports what fails");
    if (is_open)
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_FAILED, CC_EXPOSURE_REMEDY,
                      "%s serves snapshots without a login, so no new guest starts and periodic copies are stopped",
                      base);
}

void kc_doctor_check_registry(struct kc_doctor *doctor) {
    const char *base = kc_registry_base(doctor->app);
    struct cc_http_registry *registry = NULL;
    struct cc_err why = {0};

    if (cc_text_is_empty(base))
        base = kc_doctor_operator_setting(doctor, "OCI_REGISTRY");
    if (cc_text_is_empty(base)) {
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_FAILED, "name it with --registry or OCI_REGISTRY",
                      "not checked: the registry could not be read from the operator's Deployment");
    } else if (cc_text_equal(base, "none")) {
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_SKIPPED, NULL, "there is none, so snapshots stay on their node");
    } else if (kc_registry_open(doctor->app, base, &registry, &why) != 0) {
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_FAILED,
                      "write it as host[:port][/path], with http:// only if it has no TLS", "%s", why.msg);
    } else {
        struct cc_registry port = cc_http_registry_port(registry);
        kc_doctor_check_growth(doctor, &port, base, kc_doctor_probe_registry(doctor, &port, base));
        check_exposure(doctor, &port, base);
        if (doctor->app->arguments.keys)
            kc_doctor_check_keys(doctor, &port);
        cc_http_registry_free(registry);
    }
}
