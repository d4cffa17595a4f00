#include "commands/sandbox_spec.h"

#include <inttypes.h>
#include <string.h>

#include "api/cocoonclaim.h"
#include "args/domains.h"
#include "args/sizes.h"
#include "base/alloc.h"
#include "base/assert.h"
#include "base/json.h"
#include "base/text.h"
#include "commands/own_values.h"
#include "meta/credential_replace.h"

#define MINUTE_S 60
#define HOUR_S 3600

/* The Python client reads the same file. */
__asm__(".pushsection .rodata\n"
        ".globl kc_sandbox_defaults\n"
        "kc_sandbox_defaults:\n"
        ".incbin \"python/cocoon_sandbox/sandbox.json\"\n"
        ".byte 0\n"
        ".popsection");
extern const char kc_sandbox_defaults[];

static json_t *default_spec(void) {
    json_t *spec = NULL;
    size_t bytes = strlen(kc_sandbox_defaults);
    int rc = cc_json_parse(kc_sandbox_defaults, bytes, bytes, &spec, NULL);

    cc_assert(rc == 0);
    return spec;
}

static void set_unless_empty(json_t *object, const char *key, json_t *take_value) {
    if (json_object_size(take_value) + json_array_size(take_value) > 0)
        cc_json_set_new(object, key, json_incref(take_value));
    json_decref(take_value);
}

static void set_lifecycle(json_t *spec, int64_t ttl_s, struct cc_wall now, const char *policy) {
    char end[CC_RFC3339_BYTES];

    if (ttl_s > 0)
        cc_json_set_new(spec, "lifecycle",
                        json_pack("{s:s, s:I, s:s*}", "shutdownTime",
                                  cc_rfc3339_seconds((struct cc_wall){now.ns + (ttl_s * CC_NS_PER_S)}, end),
                                  "durationSeconds", (json_int_t)ttl_s, "shutdownPolicy", policy));
}

/* In hours, minutes and seconds, since the field takes at most six digits of each. */
static void set_idle(json_t *spec, int64_t idle_s) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const int64_t counts[] = {idle_s / HOUR_S, idle_s % HOUR_S / MINUTE_S, idle_s % MINUTE_S};
    const char *text = "";

    for (size_t i = 0; i < CC_ARRAY_LENGTH(counts); i++)
        if (counts[i] > 0)
            text = cc_arena_printf(&arena, "%s%" PRId64 "%c", text, counts[i], "hms"[i]);
    if (*text)
        cc_json_set_new(spec, "idle", json_pack("{s:s}", "suspendAfter", text));
}

static void set_egress(json_t *spec, const struct kc_arguments *arguments) {
    json_t *domains = NULL;

    if (arguments->credential.domain_count == 0 && !arguments->create.has_no_egress)
        return;
    int rc = kc_domains_parse(&arguments->credential, &domains, NULL);

    cc_assert(rc == 0);
    cc_json_set_new(spec, "egress", json_pack("{s:o}", "domains", domains));
}

/* The fields that a set has from the command line, whether it boots or is a copy. */
static void set_terms(json_t *spec, const struct kc_arguments *arguments, struct cc_wall now) {
    if (arguments->claim.pod_labels.count > 0)
        cc_json_set_new(spec, "podMetadata", json_pack("{s:o}", "labels", kc_own_labels(&arguments->claim.pod_labels)));
    set_egress(spec, arguments);
    set_idle(spec, arguments->create.idle_s);
    /* For fork, that time is its snapshot's. */
    set_lifecycle(spec, arguments->command == KC_CREATE ? arguments->ttl_s : 0, now, "Delete");
}

json_t *kc_claim_spec(const struct kc_arguments *arguments, const char *pool, struct cc_wall now) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *spec = json_pack("{s:{s:s}}", "poolRef", "name", pool);
    json_t *labels = kc_own_labels(&arguments->claim.pod_labels), *credentials = json_array();

    for (int i = 0; i < arguments->credential.replacement_count; i++) {
        struct cc_pair pair = kc_replaced_credential(&arguments->credential, i, &arena);

        cc_json_append_new(credentials, json_pack("{s:s, s:s}", "domain", pair.key, "secretName", pair.value));
    }
    set_egress(spec, arguments);
    set_unless_empty(spec, "podLabels", labels);
    set_unless_empty(spec, "credentials", credentials);
    kc_own_variables_add(&arguments->claim, spec);
    set_lifecycle(spec, arguments->ttl_s, now, NULL);
    return spec;
}

/* A path may contain an equals sign, and a reference cannot. New reference. */
static json_t *build_mounts(const struct kc_values *given) {
    json_t *mounts = json_array();

    for (int i = 0; i < given->count; i++) {
        const char *path = given->items[i], *equals = strrchr(path, '=');
        size_t length = (size_t)(equals - path);

        while (length > 1 && path[length - 1] == '/')
            length--;
        cc_json_append_new(mounts, json_pack("{s:s, s:s%}", "image", equals + 1, "mountPath", path, length));
    }
    return mounts;
}

json_t *kc_boot_spec(const struct kc_arguments *arguments, struct cc_wall now) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct kc_size_arguments *size = &arguments->size;
    json_t *spec = default_spec(), *agent = cc_json_member(spec, "agent");

    cc_json_set_text(agent, "image", arguments->create.image);
    if (size->cpu || size->memory)
        cc_json_set_new(agent, "resources",
                        json_pack("{s:{s:s*, s:s*}}", "limits", "cpu", size->cpu, "memory",
                                  kc_size_quantity(size->memory, &arena)));
    cc_json_set_text_nonempty(agent, "storage", kc_size_quantity(size->storage, &arena));
    set_unless_empty(agent, "mounts", build_mounts(&arguments->create.mounts));
    kc_own_variables_add(&arguments->claim, agent);
    set_terms(spec, arguments, now);
    for (int i = 0; i < arguments->credential.replacement_count; i++) {
        struct cc_pair pair = kc_replaced_credential(&arguments->credential, i, &arena);

        cc_credential_put(spec, pair.key, pair.value);
    }
    return spec;
}

json_t *kc_copy_spec(const struct kc_arguments *arguments, const char *snapshot, struct cc_wall now) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap secrets = kc_replaced_credentials(&arguments->credential, &arena);
    json_t *spec = json_pack("{s:{s:s}, s:s*}", "copyOf", "snapshotName", snapshot, "nodeName", arguments->node);

    kc_own_variables_add(&arguments->claim, json_object_get(spec, "copyOf"));
    set_unless_empty(json_object_get(spec, "copyOf"), "credentials", cc_json_from_strmap(&secrets));
    if (arguments->create.accepts_missing_policies)
        cc_json_set_bool(spec, "acceptMissingPolicies", true);
    set_terms(spec, arguments, now);
    return spec;
}
