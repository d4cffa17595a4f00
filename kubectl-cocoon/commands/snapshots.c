/* `kubectl cocoon snapshots [SET]`: the namespace's CocoonSnapshots, or the registry's tags of each VM of the set, and
 * the set's CocoonSnapshots. The registry is asked from here, with the caller's own credentials. */
#include "commands/commands.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "aio/fiber.h"
#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/notice.h"
#include "cluster/registry.h"
#include "commands/snapshot_table.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "meta/vm_name.h"
#include "oci/encryption.h"
#include "oci/media_types.h"
#include "oci/pages.h"
#include "oci/snapshot_config.h"
#include "view/output.h"

struct table {
    struct kc_app *app;
    json_t *rows;
};

/* v1 and v2 have it in their config only. -1 when that cannot be read. */
CC_YIELDS static int64_t logical_bytes(const struct cc_registry *registry, const char *vm, const char *tag,
                                       const struct cc_manifest *manifest) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity identity;
    struct cc_snapshot_config config;
    uint64_t sum = 0;

    if (cc_snapshot_describe(registry, vm, tag, &arena, &identity, &config, NULL) != 0)
        return -1;
    for (size_t i = 0; i < config.file_count; i++)
        sum += (uint64_t)(config.files[i].sparse_map ? config.files[i].sparse_size : config.files[i].size);
    for (size_t i = 0; i < manifest->layer_count; i++) {
        const struct cc_snapshot_file *file =
            cc_snapshot_config_file(&config, cc_strmap_text(&manifest->layers[i].annotations, CC_ANNOTATION_TITLE));
        sum += !file || (!file->sparse_map && file->size == 0) ? (uint64_t)manifest->layers[i].size : 0;
    }
    return (int64_t)sum;
}

static const char *format_of(const struct cc_manifest *manifest) {
    static const struct cc_pair formats[] = {{CC_TYPE_SNAPSHOT_V1, "v1"},
                                             {CC_TYPE_SNAPSHOT_V2, "v2"},
                                             {CC_TYPE_SNAPSHOT_V3, "v3"},
                                             {CC_TYPE_BASE_V3, "base"}};

    for (size_t i = 0; manifest && i < CC_ARRAY_LENGTH(formats); i++)
        if (strcmp(manifest->artifact_type, formats[i].key) == 0)
            return formats[i].value;
    return NULL;
}

static void set_size(json_t *row, const char *key, int64_t bytes) {
    if (bytes >= 0)
        cc_json_set_int(row, key, bytes);
}

/* What is unknown is left out. */
CC_YIELDS static void add_sizes(json_t *row, const struct cc_registry *registry, const char *vm, const char *tag) {
    struct cc_base_tag found cc_cleanup(cc_base_tag_done) = {0};
    int64_t logical = -1, uploaded = -1;

    if (cc_base_tag_read(registry, vm, tag, &found, NULL) != 0 || !format_of(found.manifest))
        return;
    const struct cc_manifest *manifest = found.manifest;
    const struct cc_strmap *annotations = &manifest->annotations;
    uint64_t stored = (uint64_t)manifest->config.size;

    for (size_t i = 0; i < manifest->layer_count; i++)
        stored += (uint64_t)manifest->layers[i].size;
    if (!cc_parse_int64(cc_strmap_text(annotations, CC_ANNOTATION_LOGICAL_BYTES), 0, INT64_MAX, &logical))
        logical = logical_bytes(registry, vm, tag, manifest);
    if (!cc_parse_int64(cc_strmap_text(annotations, CC_ANNOTATION_UPLOADED_BYTES), 0, INT64_MAX, &uploaded))
        uploaded = -1;
    cc_json_set_text(row, "format", format_of(manifest));
    cc_json_set_text_nonempty(row, "key", cc_manifest_key(manifest));
    set_size(row, "logicalBytes", logical);
    set_size(row, "storedBytes", (int64_t)stored);
    set_size(row, "uploadedBytes", uploaded);
}

CC_YIELDS static int look_at_tag(struct table *table, const struct cc_registry *registry, const char *pod,
                                 const char *vm, const char *tag, struct cc_err *err) {
    char digest[CC_DIGEST_BYTES] = "";
    bool is_present = false, is_found = false;
    const char *image = "";
    int rc = registry->ops->has_manifest(registry->ctx, vm, tag, &is_present, digest, NULL, err);

    if (rc != 0 || !is_present)
        return rc;
    struct cc_err why = {0};
    if (cc_registry_base_image(registry, vm, tag, &table->app->arena, &is_found, &image, &why) != 0)
        image = cc_arena_printf(&table->app->arena, "? %s", why.msg);
    else if (!is_found)
        return 0; /* gone since, or the tombstone of one */
    json_t *row = json_object();
    cc_json_set_text(row, "pod", pod);
    cc_json_set_text(row, "repository", vm);
    cc_json_set_text(row, "tag", tag);
    cc_json_set_text_nonempty(row, "digest", digest);
    cc_json_set_text_nonempty(row, "image", image);
    add_sizes(row, registry, vm, tag);
    cc_json_append_new(table->rows, row);
    return 0;
}

CC_YIELDS static int look_at_vm(struct table *table, const struct cc_registry *registry, const char *pod,
                                const char *vm, struct cc_err *err) {
    struct cc_strlist tags = {0};
    int rc = registry->ops->list_tags(registry->ctx, vm, &table->app->arena, &tags, err);

    for (size_t i = 0; rc == 0 && i < tags.count; i++)
        if (!cc_is_pin_tag(tags.items[i]))
            rc = look_at_tag(table, registry, pod, vm, tags.items[i], err);
    return rc;
}

/* As the status names it, since a pod keeps the name of an older operator for life; while the pod is away, as the set's
 * record does. */
static const char *vm_of_pod(const struct cc_cocoonset *set, const char *pod, struct cc_arena *arena) {
    const struct cc_cocoonset_status *status = &set->status;
    struct cc_reclaim_record record = {0};

    for (size_t i = 0; i < status->agent_count; i++) {
        if (cc_text_equal(status->agents[i].pod_name, pod) && !cc_text_is_empty(status->agents[i].vm_name))
            return cc_arena_strdup(arena, status->agents[i].vm_name);
    }
    for (size_t i = 0; i < status->toolbox_count; i++) {
        if (cc_text_equal(status->toolboxes[i].pod_name, pod) && !cc_text_is_empty(status->toolboxes[i].vm_name))
            return cc_arena_strdup(arena, status->toolboxes[i].vm_name);
    }
    cc_ignore(cc_reclaim_parse(cc_strmap_get(&set->base.meta.annotations, CC_KEY_HIBERNATE_RECLAIM), arena, &record),
              "only names of older forms are missed");
    return cc_reclaim_vm_name(&record, set->base.meta.namespace, pod, arena);
}

int kc_list_snapshots(struct kc_app *app, const struct cc_registry *registry, const struct cc_cocoonset *set,
                      json_t *rows, struct cc_err *err) {
    struct table table = {.app = app, .rows = rows};
    struct cc_arena *arena = &app->arena;
    const char *name = set->base.meta.name;
    int rc = 0;

    for (int32_t slot = 0; rc == 0 && slot <= set->agent.replicas && slot <= CC_REPLICAS_MAX; slot++) {
        const char *pod = cc_agent_pod_name(name, slot, arena);
        rc = look_at_vm(&table, registry, pod, vm_of_pod(set, pod, arena), err);
    }
    for (size_t i = 0; rc == 0 && i < set->toolbox_count; i++) {
        const char *pod = cc_toolbox_pod_name(name, set->toolboxes[i].name, arena);
        rc = look_at_vm(&table, registry, pod, vm_of_pod(set, pod, arena), err);
    }
    return rc;
}

/* Its spec is gone, so only its agents are found, up to the first one that has no tag. */
CC_YIELDS static int list_deleted_set(struct table *table, const struct cc_registry *registry, struct cc_err *err) {
    struct kc_app *app = table->app;
    int rc = 0;

    for (int32_t slot = 0; rc == 0 && slot <= CC_REPLICAS_MAX; slot++) {
        const char *pod = cc_agent_pod_name(app->arguments.names[0], slot, &app->arena);
        size_t before = json_array_size(table->rows);

        rc = look_at_vm(table, registry, pod, cc_vm_name(app->namespace, pod, &app->arena), err);
        if (json_array_size(table->rows) == before)
            break;
    }
    return rc;
}

static int wider(int width, const char *text) {
    int length = (int)strlen(text);

    return length > width ? length : width;
}

static void print(const struct table *table) {
    size_t i;
    const json_t *row;
    int pod = 3, repository = 10, tag = 3, image = 5;
    struct cc_arena *arena = &table->app->arena;
    const struct kc_arguments *arguments = &table->app->arguments;
    int digest = arguments->output == KC_OUTPUT_WIDE ? CC_DIGEST_BYTES - 1 : 19;

    json_array_foreach (table->rows, i, row) {
        pod = wider(pod, cc_json_text(row, "pod"));
        repository = wider(repository, cc_json_text(row, "repository"));
        tag = wider(tag, cc_json_text(row, "tag"));
        image = wider(image, cc_text_or(cc_json_text(row, "image"), "-"));
    }
    if (!arguments->no_headers)
        fprintf(table->app->out, "%-*s   %-*s   %-*s   %-*s   %-*s   FORMAT   SIZE     STORED   UPLOADED\n", pod, "POD",
                repository, "REPOSITORY", tag, "TAG", digest, "DIGEST", image, "IMAGE");
    json_array_foreach (table->rows, i, row) {
        fprintf(table->app->out, "%-*s   %-*s   %-*s   %-*.*s   %-*s   %-6s   %-6s   %-6s   %s\n", pod,
                cc_json_text(row, "pod"), repository, cc_json_text(row, "repository"), tag, cc_json_text(row, "tag"),
                digest, digest, cc_text_or(cc_json_text(row, "digest"), "-"), image,
                cc_text_or(cc_json_text(row, "image"), "-"), cc_text_or(cc_json_text(row, "format"), "-"),
                kc_size_text(cc_json_int(row, "logicalBytes", -1), arena),
                kc_size_text(cc_json_int(row, "storedBytes", -1), arena),
                kc_size_text(cc_json_int(row, "uploadedBytes", -1), arena));
    }
}

static void print_names(const struct table *table) {
    const json_t *row;
    size_t i;

    json_array_foreach (table->rows, i, row)
        fprintf(table->app->out, "%s:%s\n", cc_json_text(row, "repository"), cc_json_text(row, "tag"));
}

static int open_registry(struct kc_app *app, struct cc_http_registry **ret, struct cc_err *err) {
    const char *base = kc_registry_base(app);

    if (cc_text_is_empty(base))
        return cc_err_set(err, CC_INVALID,
                          "no registry was given. Set OCI_REGISTRY or --registry to the chart's registry.url");
    if (cc_text_equal(base, "none"))
        return cc_err_set(err, CC_INVALID, "there is no registry (none): snapshots are on the nodes");
    return kc_registry_open(app, base, ret, err);
}

/* A cluster without the CRD has none, and a user without the right to list them sees none. */
CC_YIELDS static int list_objects(struct kc_app *app, struct cc_object_list *ret, struct cc_err *err) {
    int rc = kc_list_if_allowed(app, &cc_cocoonsnapshot_resource, NULL, ret, err);

    return rc == CC_NOT_FOUND ? 0 : rc;
}

/* *ret_objects: the rows of the set's CocoonSnapshots, a new reference. These outlive the set and are read without the
 * registry, so where there are some, the lack of either is only a warning. */
CC_YIELDS static int read_rows(struct table *table, json_t **ret_objects, struct cc_err *err) {
    struct kc_app *app = table->app;
    struct cc_object_list objects cc_cleanup(cc_object_list_done) = {0};
    struct cc_http_registry *registry = NULL;
    const struct cc_cocoonset *set = NULL;
    int rc = list_objects(app, &objects, err);

    if (rc == 0)
        rc = kc_get_set(app, app->arguments.names[0], &set, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    *ret_objects = kc_snapshot_rows(&objects, app->arguments.names[0], set);
    struct cc_err absence = rc != 0 ? *err : (struct cc_err){0};

    rc = open_registry(app, &registry, err);
    if (rc == 0) {
        struct cc_registry port = cc_http_registry_port(registry);
        struct kc_notice notice cc_cleanup(kc_notice_end);

        kc_notice_begin(&notice, app->progress, "registry %s", kc_registry_base(app));
        rc = set ? kc_list_snapshots(app, &port, set, table->rows, err) : list_deleted_set(table, &port, err);
    }
    if (rc != 0 && rc != CC_CANCELED && !(set && registry) && json_array_size(*ret_objects) > 0) {
        fprintf(app->progress, "warning: the registry's tags are not listed: %s\n", err->msg);
        rc = 0;
    } else if (!set && rc != 0 && rc != CC_CANCELED) {
        fprintf(
            app->progress,
            "CocoonSet %s does not exist. If it was saved, `kubectl cocoon fork %s:latest NEWSET` starts it without "
            "a login to the registry.\n",
            app->arguments.names[0], app->arguments.names[0]);
    } else if (!set && rc == 0 && json_array_size(table->rows) + json_array_size(*ret_objects) == 0) {
        *err = absence;
        rc = absence.code;
    }
    if (set)
        cc_object_unref(&set->base);
    cc_http_registry_free(registry);
    return rc;
}

CC_YIELDS static int read_namespace(struct kc_app *app, json_t **ret_objects, struct cc_err *err) {
    struct cc_object_list objects cc_cleanup(cc_object_list_done) = {0};
    int rc = kc_list(app, &cc_cocoonsnapshot_resource, NULL, &objects, err);

    if (rc == 0)
        *ret_objects = kc_snapshot_rows(&objects, NULL, NULL);
    return rc;
}

static void print_text(const struct table *table, const json_t *objects) {
    struct kc_app *app = table->app;
    bool has_tags = json_array_size(table->rows) > 0, has_objects = json_array_size(objects) > 0;
    bool as_names = app->arguments.output == KC_OUTPUT_NAME;

    if (!has_objects && app->arguments.name_count == 0)
        fprintf(app->progress, "No snapshots found in %s namespace.\n", app->namespace);
    else if (!has_tags && !has_objects)
        fprintf(app->progress, "The registry has no snapshot of %s.\n", app->arguments.names[0]);
    if (has_tags && as_names)
        print_names(table);
    else if (has_tags)
        print(table);
    if (has_tags && has_objects && !as_names)
        fputc('\n', app->out);
    if (has_objects)
        kc_snapshot_table_print(app, objects, cc_now_wall());
}

int kc_snapshots(struct kc_app *app, struct cc_err *err) {
    struct table table = {.app = app, .rows = json_array()};
    json_t *objects cc_cleanup(cc_json_decref_p) = NULL;
    int rc = app->arguments.name_count > 0 ? read_rows(&table, &objects, err) : read_namespace(app, &objects, err);

    if (rc == 0 && kc_output_is_document(app->arguments.output)) {
        json_t *json cc_cleanup(cc_json_decref_p) = json_object();
        cc_json_set_new(json, "snapshots", json_incref(table.rows));
        if (json_array_size(objects) > 0 || app->arguments.name_count == 0)
            cc_json_set_new(json, "cocoonSnapshots", json_incref(objects));
        kc_print_document(app->out, app->arguments.output, json);
    } else if (rc == 0) {
        print_text(&table, objects);
    }
    json_decref(table.rows);
    return rc;
}
