#include "provider/ops/env_sources.h"

#include <string.h>
#include <sys/param.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/claim.h"
#include "meta/credentials.h"
#include "meta/vm_spec.h"
#include "provider/ops/env_expand.h"
#include "runtime/env_file.h"

#define DOES_NOT_FIT "it does not fit in the limit of 128 KiB; make the variables smaller"

static const struct kind {
    struct cc_kube_resource resource;
    const char *ref, *key_ref; /* members of an item of envFrom, and of valueFrom */
    bool is_base64, is_secret;
} KINDS[] = {
    {{.api_version = "v1", .kind = "ConfigMap", .plural = "configmaps", .namespaced = true},
     "configMapRef",
     "configMapKeyRef",
     false,
     false},
    {{.api_version = "v1", .kind = "Secret", .plural = "secrets", .namespaced = true},
     "secretRef",
     "secretKeyRef",
     true,
     true},
};

struct resolution {
    const struct cc_kube *kube;
    const char *namespace;
    const struct vk_env_subject *subject;
    struct cc_arena *arena;
    struct vk_env_values *values;
    json_t *sources;  /* the data of each, by "<kind>/<name>"; null for one that does not exist */
    json_t *versions; /* likewise, what identifies the data of each that exists */
    size_t assignments, assigned_bytes;
    size_t unexportable_bytes; /* of values, which assigned_bytes does not count */
};

static const char *text_of(const json_t *object, const char *key) {
    return cc_text_or(cc_json_text(object, key), "");
}

/* --- sources ------------------------------------------------------------------------------------------------------ */

/* The client's own message may quote the response. */
static int explain(const struct resolution *run, const struct kind *kind, const char *name, const struct cc_err *cause,
                   struct cc_err *err) {
    if (cause->code == CC_CANCELED)
        return cc_err_set(err, CC_CANCELED, "read %s %s/%s: cancelled", kind->resource.kind, run->namespace, name);
    if (cause->status == 403)
        return cc_err_set(err, CC_DENIED,
                          "read %s %s/%s: forbidden; an administrator must add the namespace to the chart value "
                          "node.environmentNamespaces",
                          kind->resource.kind, run->namespace, name);
    return cc_err_set(err, CC_UNAVAILABLE,
                      "read %s %s/%s: %s (HTTP status %d); check the node's access to the API server",
                      kind->resource.kind, run->namespace, name, cc_code_name(cause->code), cause->status);
}

static json_t *version_of(const struct kind *kind, const json_t *object, json_t *data) {
    const json_t *metadata = cc_json_member(object, "metadata");

    return kind->is_secret ? json_pack("[ss]", text_of(metadata, "uid"), text_of(metadata, "resourceVersion"))
                           : json_incref(data);
}

/* *ret is a new reference: an object, or JSON null when there is no such source. */
static int fetch(const struct resolution *run, const struct kind *kind, const char *name, const char *key, json_t **ret,
                 struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &kind->resource, .namespace = run->namespace, .name = name};
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_err cause = {0};
    /* No object has any other name, and an empty one would ask for the whole list. */
    int rc = cc_name_is_dns1123_subdomain(name) ? cc_kube_get(run->kube, &ref, &object, &cause) : CC_NOT_FOUND;

    if (rc != 0 && rc != CC_NOT_FOUND)
        return explain(run, kind, name, &cause, err);
    const char *type = text_of(object, "type");

    if (cc_text_equal(type, CC_SECRET_TYPE_CREDENTIAL) || cc_text_equal(type, CC_SECRET_TYPE_EGRESS_CA))
        return cc_err_set(err, CC_DENIED,
                          "read Secret %s/%s: a Secret of the type %s is never given to a guest; remove it from env "
                          "and envFrom, and name credentials in spec.egress.domains",
                          run->namespace, name, type);
    json_t *data = cc_json_member(object, "data");

    *ret = rc != 0 ? json_null() : json_is_object(data) ? json_incref(data) : json_object();
    if (rc == 0)
        cc_json_set_new(run->versions, key, version_of(kind, object, *ret));
    return 0;
}

/* *ret is borrowed; NULL when an optional source does not exist. */
static int read_source(struct resolution *run, const struct kind *kind, const json_t *ref, json_t **ret,
                       struct cc_err *err) {
    const char *name = text_of(ref, "name");
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", kind->resource.kind, name);
    json_t *data = json_object_get(run->sources, key);

    if (!data) {
        if (json_object_size(run->sources) == VK_ENV_SOURCES_MAX)
            return cc_err_set(err, CC_LIMIT, "there are more than %d Secrets and ConfigMaps", VK_ENV_SOURCES_MAX);
        int rc = fetch(run, kind, name, key, &data, err);

        if (rc != 0)
            return rc;
        cc_json_set_new(run->sources, key, data);
    }
    *ret = json_is_object(data) ? data : NULL;
    if (!*ret && !cc_json_bool(ref, "optional"))
        return cc_err_set(err, CC_NOT_FOUND, "read %s %s/%.253s: not found; create it, or mark it optional",
                          kind->resource.kind, run->namespace, name);
    return 0;
}

/* --- variables ---------------------------------------------------------------------------------------------------- */

/* why NULL: the name gets the value. Otherwise it has none, also not an earlier one that this was to override. */
static int record(struct resolution *run, const char *name, const char *value, const char *why, struct cc_err *err) {
    struct vk_env_values *values = run->values;

    /* Such names are often those of files in a source of envFrom, whose size must not cost the other variables. */
    if (vk_env_name_is_exportable(name))
        run->assigned_bytes += strlen(value);
    else if (strlen(value) > MIN(VK_ENV_FILE_BYTES_MAX, VK_ENV_ASSIGNED_BYTES_MAX - run->unexportable_bytes))
        why = DOES_NOT_FIT;
    else
        run->unexportable_bytes += strlen(value);
    run->assigned_bytes += strlen(name);
    if (++run->assignments > VK_ENV_ASSIGNMENTS_MAX)
        return cc_err_set(err, CC_LIMIT, "there are more than %d variables", VK_ENV_ASSIGNMENTS_MAX);
    if (run->assigned_bytes > VK_ENV_ASSIGNED_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "the sources hold more than %zu bytes", VK_ENV_ASSIGNED_BYTES_MAX);
    cc_strmap_remove(why ? &values->variables : &values->skipped, name);
    cc_strmap_set(why ? &values->skipped : &values->variables, run->arena, name, why ? why : value);
    return 0;
}

static int assign(struct resolution *run, const char *name, const json_t *value, bool is_base64, struct cc_err *err) {
    const char *text = cc_text_or(json_string_value(value), "");
    size_t length = json_string_length(value);
    uint8_t *bytes = NULL;

    if (!vk_env_name_is_valid(name))
        return record(run, name, "", "a name must be printable ASCII without =; rename it", err);
    if (is_base64 && !cc_base64_decode(text, &bytes, &length))
        return record(run, name, "", "the value is not base64", err);
    char *decoded cc_cleanup(cc_free_p) = (char *)bytes;

    if (decoded)
        text = decoded;
    return strlen(text) == length ? record(run, name, text, NULL, err)
                                  : record(run, name, "", "the value contains a NUL byte", err);
}

static int assign_all(struct resolution *run, const struct kind *kind, const json_t *item, struct cc_err *err) {
    const json_t *ref = cc_json_member(item, kind->ref);
    json_t *data = NULL, *value;
    const char *key;
    int rc = ref ? read_source(run, kind, ref, &data, err) : 0;

    if (rc != 0)
        return rc;
    json_object_foreach (data, key, value) {
        char *name cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", text_of(item, "prefix"), key);

        rc = assign(run, name, value, kind->is_base64, err);
        if (rc != 0)
            return rc;
    }
    return 0;
}

static int assign_key(struct resolution *run, const struct kind *kind, const char *name, const json_t *ref,
                      struct cc_err *err) {
    json_t *data = NULL;
    int rc = read_source(run, kind, ref, &data, err);
    const json_t *value = cc_json_member(data, text_of(ref, "key"));

    if (rc != 0 || (!value && cc_json_bool(ref, "optional")))
        return rc;
    if (!value)
        return cc_err_set(err, CC_NOT_FOUND, "read %s %s/%s: it has no key %.100s; add the key, or mark it optional",
                          kind->resource.kind, run->namespace, text_of(ref, "name"), text_of(ref, "key"));
    return assign(run, name, value, kind->is_base64, err);
}

static int assign_text(struct resolution *run, const char *name, const char *text, struct cc_err *err) {
    json_t *value cc_cleanup(cc_json_decref_p) = json_string_nocheck(cc_text_or(text, ""));

    return assign(run, name, value, false, err);
}

static int assign_literal(struct resolution *run, const char *name, const json_t *value, struct cc_err *err) {
    struct vk_env_values *values = run->values;
    const char *text = cc_text_or(json_string_value(value), "");
    struct cc_buf expanded cc_cleanup(cc_buf_done) = {0};

    if (values->unexpanded || strlen(text) != json_string_length(value))
        return assign(run, name, value, false, err);
    cc_buf_init(&expanded, VK_ENV_ASSIGNED_BYTES_MAX);
    bool has_reference = vk_env_expand(text, &values->variables, &expanded);

    if (values->is_expanded) {
        int rc = cc_buf_check(&expanded, "an expanded value", err);

        return rc != 0 ? rc : assign_text(run, name, expanded.data, err);
    }
    if (has_reference)
        values->unexpanded = cc_arena_strdup(run->arena, name);
    return assign(run, name, value, false, err);
}

static int assign_field(struct resolution *run, const char *name, const char *path, struct cc_err *err) {
    const char *value = vk_env_field(run->subject, path);

    if (value && !*value && cc_text_starts_with(path, "status.podIP"))
        return cc_err_set(err, CC_UNAVAILABLE, "read %s: the guest has no address yet; check its network", path);
    return value ? assign_text(run, name, value, err) : record(run, name, "", "its fieldPath is not supported", err);
}

static int assign_one(struct resolution *run, const json_t *item, struct cc_err *err) {
    const json_t *from = cc_json_member(item, "valueFrom");
    const char *name = text_of(item, "name");

    if (!from)
        return assign_literal(run, name, cc_json_member(item, "value"), err);
    if (cc_json_member(from, "fieldRef"))
        return assign_field(run, name, text_of(cc_json_member(from, "fieldRef"), "fieldPath"), err);
    for (const struct kind *kind = KINDS; kind < KINDS + CC_ARRAY_LENGTH(KINDS); kind++) {
        if (cc_json_member(from, kind->key_ref))
            return assign_key(run, kind, name, cc_json_member(from, kind->key_ref), err);
    }
    return record(run, name, "", "only configMapKeyRef, secretKeyRef and fieldRef are supported", err);
}

static int assign_lists(struct resolution *run, const char *env_from_text, const char *env_text, struct cc_err *err) {
    json_t *env_from cc_cleanup(cc_json_decref_p) = json_loads(env_from_text, JSON_ALLOW_NUL, NULL);
    json_t *env cc_cleanup(cc_json_decref_p) = json_loads(env_text, JSON_ALLOW_NUL, NULL);
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < json_array_size(env_from); i++) {
        for (size_t k = 0; rc == 0 && k < CC_ARRAY_LENGTH(KINDS); k++)
            rc = assign_all(run, &KINDS[k], json_array_get(env_from, i), err);
    }
    for (size_t i = 0; rc == 0 && i < json_array_size(env); i++)
        rc = assign_one(run, json_array_get(env, i), err);
    return rc;
}

static const char *digest_of(const json_t *versions, struct cc_arena *arena) {
    char *text cc_cleanup(cc_free_p) = cc_json_dump_sorted(versions);
    char digest[CC_DIGEST_BYTES];

    cc_digest_of(text, strlen(text), digest);
    return cc_arena_strdup(arena, digest);
}

int vk_env_resolve(const struct cc_kube *kube, const struct vk_env_subject *subject, struct cc_arena *arena,
                   struct vk_env_values *ret, struct cc_err *err) {
    const struct cc_container *container = cc_pod_agent_container(subject->pod);
    const struct cc_object_meta *meta = &subject->pod->base.meta;
    json_t *sources cc_cleanup(cc_json_decref_p) = json_object();
    json_t *versions cc_cleanup(cc_json_decref_p) = json_object();
    struct resolution run = {.kube = kube,
                             .namespace = meta->namespace,
                             .subject = subject,
                             .arena = arena,
                             .values = ret,
                             .sources = sources,
                             .versions = versions};
    struct cc_claim_record claim;

    *ret = (struct vk_env_values){.is_expanded = cc_flag_is_set(&meta->annotations, CC_KEY_EXPAND_ENV)};
    int rc = assign_lists(&run, container->env_from, container->env, err);

    if (rc == 0 && cc_claim_record_of(meta, arena, &claim))
        rc = assign_lists(&run, claim.env_from, claim.env, err);
    if (rc == 0)
        ret->sources = digest_of(versions, arena);
    return rc;
}

bool vk_env_skip_unexportable(struct vk_env_values *values, const char *why, struct cc_arena *arena) {
    struct cc_strmap *variables = &values->variables;
    size_t bytes = 0;
    bool is_any_left = false;

    for (size_t i = 0; i < variables->count; i++) {
        if (vk_env_name_is_exportable(variables->items[i].key))
            bytes += vk_env_file_bytes_of(&variables->items[i]);
    }
    for (size_t i = variables->count; i-- > 0;) {
        const struct cc_pair variable = variables->items[i];

        if (vk_env_name_is_exportable(variable.key))
            continue;
        size_t total = bytes + vk_env_file_bytes_of(&variable);

        if (why || total > VK_ENV_FILE_BYTES_MAX) {
            cc_strmap_set(&values->skipped, arena, variable.key, cc_text_or(why, DOES_NOT_FIT));
            cc_strmap_remove(variables, variable.key);
        } else {
            bytes = total;
            is_any_left = true;
        }
    }
    return is_any_left;
}
