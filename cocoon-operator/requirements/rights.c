#include "requirements/rights.h"

#include <string.h>

#include "aio/fiber.h"
#include "aio/sync.h"
#include "base/json.h"
#include "base/text.h"

#define GROUP "cocoonset.cocoonstack.io"
#define REVIEWS_IN_FLIGHT 8
#define NAMED_MAX 4
#define TRIES 3 /* of each review: they are over a hundred, and the caller would repeat them all */

/* A rule of the chart's roles. The lists are separated by spaces. */
struct rule {
    const char *group, *resources, *verbs;
    const char *names, *namespace; /* NULL = all */
    bool is_unused;                /* with these options */
};

struct review {
    const struct cc_kube *kube;
    json_t *attributes;
    bool is_allowed;
};

CC_YIELDS static int ask(void *arg, struct cc_err *err) {
    static const struct cc_kube_resource reviews = {.api_version = "authorization.k8s.io/v1",
                                                    .kind = "SelfSubjectAccessReview",
                                                    .plural = "selfsubjectaccessreviews"};
    struct review *review = arg;
    json_t *request cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:O}}", "apiVersion", reviews.api_version, "kind", reviews.kind, "spec",
                  "resourceAttributes", review->attributes);
    json_t *response cc_cleanup(cc_json_decref_p) = NULL;
    int rc, tries = 0;

    do
        rc = cc_kube_create(review->kube, &(struct cc_kube_ref){.resource = &reviews}, request, &response, err);
    while (rc != 0 && ++tries < TRIES && !cc_fiber_is_canceled());
    review->is_allowed = cc_json_bool(cc_json_member(response, "status"), "allowed");
    return rc;
}

static struct cc_strlist split(const char *text, struct cc_arena *arena) {
    struct cc_strlist words = {0};

    for (char *rest = cc_arena_strdup(arena, cc_text_or(text, "")); rest;)
        cc_strlist_add(&words, arena, strsep(&rest, " "));
    return words;
}

/* Appends the resourceAttributes of each right that the rule gives. */
static void expand(const struct rule *rule, json_t *into, struct cc_arena *arena) {
    struct cc_strlist resources = split(rule->resources, arena), verbs = split(rule->verbs, arena),
                      names = split(rule->names, arena);

    for (size_t r = 0; r < resources.count; r++) {
        char *subresource = cc_arena_strdup(arena, resources.items[r]);
        const char *resource = strsep(&subresource, "/");

        for (size_t n = 0; n < names.count; n++)
            for (size_t v = 0; v < verbs.count; v++)
                cc_json_append_new(into, json_pack("{s:s, s:s, s:s, s:s, s:s, s:s}", "verb", verbs.items[v], "group",
                                                   rule->group, "resource", resource, "subresource",
                                                   cc_text_or(subresource, ""), "name", names.items[n], "namespace",
                                                   cc_text_or(rule->namespace, "")));
    }
}

/* A new array. It must list what the chart grants with these options. */
static json_t *list_rights(const struct op_options *options, const char *lease_namespace, struct cc_arena *arena) {
    const char *guards = options->guard_namespace, *activator = options->activator_namespace;
    bool approves_none = cc_text_is_empty(options->approved_names);
    const struct rule rules[] = {
        {"apiextensions.k8s.io", "customresourcedefinitions", "get",
         .names = "cocoonsets." GROUP " cocoonhibernations." GROUP " cocoonsnapshots." GROUP " cocoonpools." GROUP
                  " cocoonclaims." GROUP},
        {GROUP, "cocoonsets cocoonsnapshots", .verbs = "get list watch create patch delete"},
        {GROUP, "cocoonhibernations", .verbs = "get list watch patch"},
        {GROUP, "cocoonpools", .verbs = "get list watch"},
        {GROUP, "cocoonclaims", .verbs = "get list watch patch delete"},
        {GROUP,
         "cocoonsets/status cocoonhibernations/status cocoonsnapshots/status cocoonpools/status cocoonclaims/status",
         .verbs = "patch"},
        {GROUP, "cocoonsets/finalizers cocoonpools/finalizers cocoonclaims/finalizers", .verbs = "update"},
        {"", "pods services", .verbs = "get list watch create patch delete"},
        {"", "pods/eviction", .verbs = "create"},
        {"", "pods/status", .verbs = "patch"},
        {"", "limitranges resourcequotas", .verbs = "list"},
        {"", "namespaces", .verbs = "list watch"},
        {"", "namespaces", "get", .names = "kube-system", .is_unused = !cc_text_is_empty(options->cluster_id)},
        {"", "nodes", .verbs = "get list watch patch delete"},
        {"", "nodes/status", .verbs = "patch"},
        {"", "events", .verbs = "create patch"},
        {"apps", "controllerrevisions", .verbs = "get create"},
        {"discovery.k8s.io", "endpointslices", .verbs = "get list watch create update delete"},
        {"networking.k8s.io", "networkpolicies", .verbs = "list"},
        {"authentication.k8s.io", "tokenreviews", "create", .is_unused = cc_text_is_empty(options->metrics_address)},
        {"authorization.k8s.io", "subjectaccessreviews", "create",
         .is_unused = cc_text_is_empty(options->metrics_address)},
        {"coordination.k8s.io", "leases", "create", NULL, lease_namespace, !options->leader_elect},
        {"coordination.k8s.io", "leases", "get update", OP_LEASE_NAME, lease_namespace, !options->leader_elect},
        {"coordination.k8s.io", "leases", "get", NULL, "kube-node-lease", !options->fails_over_deleted_hosts},
        {"apps", "replicasets", "list", NULL, options->release_namespace, cc_text_is_empty(options->release_namespace)},
        {"", "podtemplates", "get", "cocoon-host-guard", guards, cc_text_is_empty(guards)},
        {"policy", "poddisruptionbudgets", "list watch create delete", NULL, guards, cc_text_is_empty(guards)},
        {"", "podtemplates", "get list watch", NULL, guards, !options->is_autoscaled},
        {"", "configmaps", "list create delete", NULL, options->retention_namespace,
         cc_text_is_empty(options->retention_namespace)},
        {"", "configmaps", "create", NULL, activator, cc_text_is_empty(activator)},
        {"", "configmaps", "get update", "cocoon-activator-ports", activator, cc_text_is_empty(activator)},
        {"", "secrets", "list watch patch", "cocoon-host-network", options->node_namespace,
         cc_text_is_empty(options->guest_range)},
        {"certificates.k8s.io", "certificatesigningrequests", "get list watch", .is_unused = approves_none},
        {"certificates.k8s.io", "certificatesigningrequests/approval", "update", .is_unused = approves_none},
        {"certificates.k8s.io", "signers", "approve", "kubernetes.io/kubelet-serving", .is_unused = approves_none},
    };
    json_t *rights = json_array();

    for (size_t i = 0; i < CC_ARRAY_LENGTH(rules); i++)
        if (!rules[i].is_unused)
            expand(&rules[i], rights, arena);
    return rights;
}

/* Such as "get podtemplates cocoon-host-guard in namespace cocoon-system". */
static const char *describe(const json_t *attributes, struct cc_arena *arena) {
    static const char *const parts[][2] = {
        {" ", "resource"}, {"/", "subresource"}, {" ", "name"}, {" in namespace ", "namespace"}};
    const char *words = cc_json_text(attributes, "verb");

    for (size_t i = 0; i < CC_ARRAY_LENGTH(parts); i++)
        if (*cc_json_text(attributes, parts[i][1]))
            words = cc_arena_printf(arena, "%s%s%s", words, parts[i][0], cc_json_text(attributes, parts[i][1]));
    return words;
}

int op_require_rights(const struct cc_kube *kube, const struct op_options *options, const char *lease_namespace,
                      struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *rights cc_cleanup(cc_json_decref_p) = list_rights(options, lease_namespace, &arena);
    size_t count = json_array_size(rights), missing = 0;
    struct review *reviews = CC_ARENA_ARRAY(&arena, struct review, count);
    struct cc_group group;
    const char *named = "";

    cc_group_init(&group, REVIEWS_IN_FLIGHT);
    for (size_t i = 0; i < count; i++) {
        reviews[i] = (struct review){.kube = kube, .attributes = json_array_get(rights, i)};
        if (cc_group_go(&group, "review a right", ask, &reviews[i], NULL) != 0)
            break;
    }
    int rc = cc_group_wait(&group, err);

    if (rc != 0)
        return rc;
    for (size_t i = 0; i < count; i++)
        if (!reviews[i].is_allowed && missing++ < NAMED_MAX)
            named =
                cc_arena_printf(&arena, "%s%s%s", named, *named ? ", " : "", describe(reviews[i].attributes, &arena));
    if (missing > NAMED_MAX)
        named = cc_arena_printf(&arena, "%s, and %zu more", named, missing - NAMED_MAX);
    return missing == 0
               ? 0
               : cc_err_set(err, CC_UNSUPPORTED,
                            "the operator lacks rights; apply the roles of this release's chart, which allow: %s",
                            named);
}
