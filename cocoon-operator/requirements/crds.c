#include "requirements/crds.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "base/yaml.h"

#define REMEDY "apply the CRDs of this release with `cocoon-operator apply-crds`, as `helm upgrade` does"
#define EMBED(plural)                                                                                                  \
    __asm__(".pushsection .rodata\n.globl op_crd_" #plural "\nop_crd_" #plural ":\n"                                   \
            ".incbin \"charts/cocoon/crds/" #plural ".yaml\"\n.byte 0\n.popsection");                                  \
    extern const char op_crd_##plural[]

EMBED(cocoonsets);
EMBED(cocoonhibernations);
EMBED(cocoonsnapshots);
EMBED(cocoonpools);
EMBED(cocoonclaims);

static const struct cc_kube_resource crd_resource = {.api_version = "apiextensions.k8s.io/v1",
                                                     .kind = "CustomResourceDefinition",
                                                     .plural = "customresourcedefinitions"};

int op_crd_built_in(size_t index, json_t **ret, struct cc_err *err) {
    static const char *const files[OP_CRD_COUNT] = {op_crd_cocoonsets, op_crd_cocoonhibernations,
                                                    op_crd_cocoonsnapshots, op_crd_cocoonpools, op_crd_cocoonclaims};

    return cc_yaml_parse(files[index], strlen(files[index]), ret, err);
}

/* The path of the first field that the schema `wanted` has and `present` lacks, such as ".status.guests"; or NULL. The
 * built-in schema bounds the recursion. */
static const char *find_missing_field(const json_t *present, const json_t *wanted, struct cc_arena *arena) {
    const json_t *items = cc_json_member(wanted, "items");
    const char *name;
    json_t *schema;

    if (items)
        return find_missing_field(cc_json_member(present, "items"), items, arena);
    json_object_foreach (cc_json_member(wanted, "properties"), name, schema) {
        const json_t *field = cc_json_path(present, "properties", name, NULL);
        const char *below = field ? find_missing_field(field, schema, arena) : "";

        if (below)
            return cc_arena_printf(arena, ".%s%s", name, below);
    }
    return NULL;
}

static const json_t *find_served_version(const json_t *crd, const char *name) {
    const json_t *version;
    size_t i;

    json_array_foreach (cc_json_path(crd, "spec", "versions", NULL), i, version)
        if (cc_text_equal(cc_json_text(version, "name"), name) && cc_json_bool(version, "served"))
            return version;
    return NULL;
}

/* What the server's CRD lacks, in words; or NULL. Each built-in CRD has one version. */
static const char *find_lack(const json_t *crd, const json_t *built_in, struct cc_arena *arena) {
    const json_t *wanted = json_array_get(cc_json_path(built_in, "spec", "versions", NULL), 0);
    const json_t *present = find_served_version(crd, cc_json_text(wanted, "name"));
    const char *name;
    json_t *value;

    if (!present)
        return cc_arena_printf(arena, "the version %s", cc_json_text(wanted, "name"));
    json_object_foreach (cc_json_member(wanted, "subresources"), name, value)
        if (!cc_json_path(present, "subresources", name, NULL))
            return cc_arena_printf(arena, "the subresource %s", name);
    const char *field = find_missing_field(cc_json_path(present, "schema", "openAPIV3Schema", NULL),
                                           cc_json_path(wanted, "schema", "openAPIV3Schema", NULL), arena);

    return field ? cc_arena_printf(arena, "the field %s", field + 1) : NULL;
}

CC_YIELDS static int require(const struct cc_kube *kube, size_t index, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *built_in cc_cleanup(cc_json_decref_p) = NULL;
    json_t *crd cc_cleanup(cc_json_decref_p) = NULL;
    int rc = op_crd_built_in(index, &built_in, err);

    if (rc != 0)
        return rc;
    const char *name = cc_json_text(cc_json_member(built_in, "metadata"), "name");

    rc = cc_kube_get(kube, &(struct cc_kube_ref){.resource = &crd_resource, .name = name}, &crd, err);
    if (rc == CC_NOT_FOUND)
        return cc_err_set(err, CC_UNSUPPORTED, "the CRD %s is missing; " REMEDY, name);
    const char *lack = rc == 0 ? find_lack(crd, built_in, &arena) : NULL;

    return lack ? cc_err_set(err, CC_UNSUPPORTED, "the CRD %s is outdated: it lacks %s; " REMEDY, name, lack) : rc;
}

int op_require_crds(const struct cc_kube *kube, struct cc_err *err) {
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < OP_CRD_COUNT; i++)
        rc = require(kube, i, err);
    return rc;
}
