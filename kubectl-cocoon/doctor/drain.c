/* The check `drain` of `kubectl cocoon doctor`: for each host in turn, the guests that would not run again if it were
 * drained now. It is an estimate, since the scheduler may pack guests differently, so it only warns.
 *
 * It leaves out suspended sets, admission policies, extended resources, and the machine type of a guest that has not
 * moved yet. It does not count on autoscalers, or on pools that give way. */
#include "doctor/checks.h"

#include <string.h>

#include "api/node.h"
#include "api/pod_requests.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/registry.h"
#include "doctor/copies.h"
#include "meta/host_loss.h"
#include "meta/keys.h"
#include "meta/node_fit.h"
#include "meta/platform.h"
#include "meta/vm_name.h"
#include "view/output.h"

#define GUESTS_SHOWN_MAX 20 /* in the table */

static const struct cc_kube_resource quotas = {
    .api_version = "v1", .kind = "ResourceQuota", .plural = "resourcequotas", .namespaced = true};

struct guest {
    const char *key, *namespace, *set; /* set: the set's key, or NULL without a set */
    struct cc_need need;
    bool is_main, refuses_eviction;
    struct guest *next;
};

struct node {
    const char *name, *host; /* host: the Node's own name if it names no host */
    struct cc_object *object;
    bool is_done;
    struct cc_fit now, drained; /* the latter during the drain that is being estimated */
    struct guest *guests;
    struct node *next;
};

struct survey {
    struct kc_overdue_copies overdue; /* counted here, so that doctor lists the pods only once */
    struct kc_doctor *doctor;
    struct cc_arena arena;
    struct node *nodes;
    json_t *seen;     /* the keys of Nodes and pods, since a list may start again */
    json_t *borrowed; /* the parts of pods to which the guests' needs point */
    json_t *sets;     /* by key: the Node that pins its main, "" without one, or null if it is suspended */
    json_t *exceeded; /* by "namespace/resource": the name of a quota */
    json_t *stuck;    /* its keys are the sets whose main would not resume in that drain */
    bool has_registry;
    size_t stuck_count;
};

/* --- reading ------------------------------------------------------------------------------------------------------ */

static const char *namespace_of(struct survey *survey, const json_t *object) {
    return cc_json_text_dup(cc_json_member(object, "metadata"), "namespace", &survey->arena);
}

/* "namespace/name", in the arena. */
static const char *key_of(struct survey *survey, const json_t *object) {
    return cc_arena_printf(&survey->arena, "%s/%s", namespace_of(survey, object),
                           cc_text_or(cc_json_text(cc_json_member(object, "metadata"), "name"), ""));
}

/* Pods and Nodes cannot be confused, because a Node has no namespace. */
static bool is_repeated(struct survey *survey, const char *key) {
    bool was_seen = cc_json_bool(survey->seen, key);

    cc_json_set_bool(survey->seen, key, true);
    return was_seen;
}

static int add_node(void *ctx, const json_t *json, struct cc_err *err) {
    struct survey *survey = ctx;
    struct cc_object *object = NULL;

    if (is_repeated(survey, key_of(survey, json)))
        return 0;
    int rc = cc_node_decode(json, &object, err);
    if (rc != 0)
        return rc;
    const struct cc_node *decoded = cc_node_of(object);
    struct node *node = CC_ARENA_NEW(&survey->arena, struct node);

    node->object = object;
    node->name = object->meta.name;
    node->host = cc_text_or(cc_node_host(decoded), node->name);
    cc_fit_init(&node->now, decoded);
    node->next = survey->nodes;
    survey->nodes = node;
    return 0;
}

static int add_set(void *ctx, const json_t *set, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const json_t *spec = cc_json_member(set, "spec");

    cc_json_set_text(survey->sets, key_of(survey, set),
                     cc_json_bool(spec, "suspend") ? NULL : cc_text_or(cc_json_text(spec, "nodeName"), ""));
    return 0;
}

/* A replacement pod uses the quota that the old pod has freed, so only a quota that is already exceeded refuses it. A
 * quota with scopes is skipped, since it may not apply to guests. */
static int add_quota(void *ctx, const json_t *quota, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const char *key;
    json_t *hard;

    if (cc_json_path(quota, "spec", "scopes", NULL) || cc_json_path(quota, "spec", "scopeSelector", NULL))
        return 0;
    json_object_foreach (cc_json_path(quota, "status", "hard", NULL), key, hard) {
        const char *used = cc_json_text(cc_json_path(quota, "status", "used", NULL), key);
        const char *separator = strpbrk(key, "./"), *resource = separator ? separator + 1 : key;

        if (cc_amount_of(resource, used) > cc_amount_of(resource, json_string_value(hard)))
            cc_json_set_text(survey->exceeded,
                             cc_arena_printf(&survey->arena, "%s/%s", namespace_of(survey, quota), resource),
                             key_of(survey, quota));
    }
    return 0;
}

static void add_guest(struct survey *survey, struct node *node, const json_t *pod, struct guest guest) {
    const json_t *labels = cc_json_path(pod, "metadata", "labels", NULL);
    const json_t *annotations = cc_json_path(pod, "metadata", "annotations", NULL);
    const char *set = cc_json_text(labels, CC_KEY_SET_NAME), *platform = cc_json_text(annotations, CC_KEY_PLATFORM);
    struct cc_arena *arena = &survey->arena;

    guest.namespace = namespace_of(survey, pod);
    guest.set = set ? cc_arena_printf(arena, "%s/%s", guest.namespace, set) : NULL;
    if (guest.set && json_is_null(json_object_get(survey->sets, guest.set)))
        return;
    guest.is_main = cc_text_equal(cc_json_text(labels, CC_KEY_ROLE), cc_role_name(CC_ROLE_IS_MAIN));
    guest.refuses_eviction = cc_text_equal(cc_json_text(labels, CC_KEY_REFUSES_EVICTION), "true");
    platform = cc_text_equal(cc_json_text(annotations, CC_KEY_DISRUPTION_POLICY), CC_DISRUPTION_HIBERNATE)
                   ? cc_platform_of_guest(platform, &node->object->meta.labels, arena)
                   : "";
    guest.need = cc_need_of_successor(pod, platform, arena);
    json_array_append(survey->borrowed, (json_t *)guest.need.tolerations);
    if (guest.need.terms)
        json_array_append(survey->borrowed, (json_t *)guest.need.terms);
    guest.next = node->guests;
    node->guests = CC_ARENA_NEW(arena, struct guest);
    *node->guests = guest;
}

static int add_pod(void *ctx, const json_t *pod, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const char *node_name = cc_json_text(cc_json_member(pod, "spec"), "nodeName");
    struct node *node = survey->nodes;

    while (node && !cc_text_equal(node->name, node_name))
        node = node->next;
    struct guest guest = {.key = node ? key_of(survey, pod) : NULL};

    if (!node || is_repeated(survey, guest.key))
        return 0;
    cc_fit_add_guest(&node->now, pod);
    kc_overdue_copies_add(survey->doctor, &survey->overdue, pod);
    /* A pod that has ended requests none of the resource "pods". */
    if (cc_pod_request(pod, "pods") > 0 && cc_json_path(pod, "metadata", "annotations", CC_KEY_VM_NAME, NULL) &&
        !cc_json_path(pod, "metadata", "deletionTimestamp", NULL))
        add_guest(survey, node, pod, guest);
    return 0;
}

/* --- one drain ---------------------------------------------------------------------------------------------------- */

struct obstacle {
    const char *cause, *remedy; /* NULL = there is none */
};

static struct obstacle place(struct survey *survey, const struct guest *guest, const char *host) {
    bool has_pool = false, has_platform = false;

    for (struct node *node = survey->nodes; node; node = node->next) {
        unsigned obstacles = cc_fit_obstacles(&node->drained, &guest->need);

        if (cc_text_equal(node->host, host) ||
            (obstacles & ~(unsigned)(CC_FIT_PLATFORM | CC_FIT_TOO_SMALL | CC_FIT_FULL)))
            continue;
        if (!obstacles) {
            cc_fit_add_need(&node->drained, &guest->need);
            return (struct obstacle){0};
        }
        has_pool = true;
        has_platform |= !(obstacles & CC_FIT_PLATFORM);
    }
    if (has_platform)
        return (struct obstacle){"the other hosts lack the capacity for it", "add a host, or suspend other sets"};
    return (struct obstacle){has_pool ? cc_arena_printf(&survey->arena, "it needs %s",
                                                        cc_platform_describe(guest->need.platform, &survey->arena))
                                      : "no other schedulable Node matches its node selector",
                             "add or uncordon such a host"};
}

static struct obstacle find_obstacle(struct survey *survey, const struct guest *guest, const struct node *node) {
    if (guest->refuses_eviction)
        return (struct obstacle){"it cannot be hibernated, so it blocks the drain",
                                 "to give it up, set spec.disruptionPolicy: discard"};
    if (!guest->set)
        return (struct obstacle){"it has no CocoonSet to recreate its pod", "recreate the pod yourself"};
    for (size_t i = 0; i < guest->need.request_count; i++) {
        const struct cc_request *request = &guest->need.requests[i];
        const char *quota = cc_json_text(survey->exceeded,
                                         cc_arena_printf(&survey->arena, "%s/%s", guest->namespace, request->resource));

        if (quota && request->amount > 0)
            return (struct obstacle){
                cc_arena_printf(&survey->arena, "ResourceQuota %s is exceeded for %s", quota, request->resource),
                "raise the quota to what the namespace uses"};
    }
    if (guest->is_main && cc_text_equal(cc_json_text(survey->sets, guest->set), node->name))
        return (struct obstacle){"its set is pinned to that host", "remove spec.nodeName, or name another Node"};
    if (cc_json_bool(survey->stuck, guest->set))
        return (struct obstacle){"it waits for its main agent", "let the main agent resume"};
    /* If no guest can move at all, that is reported once, and not for each guest. */
    return survey->has_registry && survey->nodes->next ? place(survey, guest, node->host) : (struct obstacle){0};
}

static void check_guests(struct survey *survey, const struct node *node, bool of_mains) {
    for (const struct guest *guest = node->guests; guest; guest = guest->next) {
        struct obstacle obstacle =
            guest->is_main == of_mains ? find_obstacle(survey, guest, node) : (struct obstacle){0};

        if (!obstacle.cause)
            continue;
        if (guest->is_main && guest->set)
            cc_json_set_bool(survey->stuck, guest->set, true);
        if (++survey->stuck_count <= GUESTS_SHOWN_MAX || kc_output_is_document(survey->doctor->app->arguments.output))
            kc_doctor_add(survey->doctor, KC_CHECK_DRAIN, KC_WARNING, obstacle.remedy,
                          "in a drain of %s, pod %s could not resume elsewhere: %s", node->host, guest->key,
                          obstacle.cause);
    }
}

static void check_host(struct survey *survey, const char *host) {
    json_object_clear(survey->stuck);
    for (struct node *node = survey->nodes; node; node = node->next)
        node->drained = node->now;
    for (struct node *node = survey->nodes; node; node = node->next) {
        if (!cc_text_equal(node->host, host))
            continue;
        node->is_done = true;
        check_guests(survey, node, true);
        check_guests(survey, node, false);
    }
}

/* --- all hosts ---------------------------------------------------------------------------------------------------- */

/* The access review keeps a denied list out of the audit log at each `helm test`. If the review fails, the list is
 * tried anyway. */
CC_YIELDS static bool may_not_list_pods(const struct cc_kube *kube) {
    static const struct cc_kube_resource reviews = {.api_version = "authorization.k8s.io/v1",
                                                    .kind = "SelfSubjectAccessReview",
                                                    .plural = "selfsubjectaccessreviews"};
    json_t *review cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:{s:s, s:s}}}", "apiVersion", reviews.api_version, "kind", reviews.kind, "spec",
                  "resourceAttributes", "verb", "list", "resource", "pods");
    json_t *answer cc_cleanup(cc_json_decref_p) = NULL;

    return cc_kube_create(kube, &(struct cc_kube_ref){.resource = &reviews}, review, &answer, &(struct cc_err){0}) ==
               0 &&
           json_is_false(cc_json_path(answer, "status", "allowed", NULL));
}

CC_YIELDS static int read_cluster(struct survey *survey, struct cc_err *err) {
    const struct {
        struct cc_kube_selection selection;
        cc_kube_item_fn add;
    } lists[] = {{{.resource = &cc_node_resource, .label_selector = CC_KEY_NODE_ROLE}, add_node},
                 {{.resource = &cc_cocoonset_resource, .namespace = ""}, add_set},
                 {{.resource = &quotas, .namespace = ""}, add_quota},
                 {{.resource = &cc_pod_resource, .namespace = ""}, add_pod}};
    const char *registry = kc_registry_base(survey->doctor->app);
    int rc = 0;

    if (may_not_list_pods(&survey->doctor->app->kube))
        return cc_err_set(err, CC_DENIED, "you may not list pods in all namespaces");
    if (cc_text_is_empty(registry))
        registry = kc_doctor_operator_setting(survey->doctor, "OCI_REGISTRY");
    survey->has_registry = !cc_text_equal(registry, "none");
    for (size_t i = 0; rc == 0 && i < CC_ARRAY_LENGTH(lists); i++)
        rc = cc_kube_list(&survey->doctor->app->kube, &lists[i].selection, lists[i].add, NULL, survey, NULL, err);
    return rc;
}

static void check_hosts(struct survey *survey) {
    struct kc_doctor *doctor = survey->doctor;

    for (struct node *node = survey->nodes; node; node = node->next)
        if (!node->is_done)
            check_host(survey, node->host);
    if (survey->stuck_count > GUESTS_SHOWN_MAX && !kc_output_is_document(doctor->app->arguments.output))
        kc_doctor_add(doctor, KC_CHECK_DRAIN, KC_WARNING, "`kubectl cocoon doctor -o yaml` lists them all",
                      "%zu more guests could not resume elsewhere", survey->stuck_count - GUESTS_SHOWN_MAX);
    if (!survey->has_registry || !survey->nodes || !survey->nodes->next)
        kc_doctor_add(doctor, KC_CHECK_DRAIN, KC_SKIPPED, NULL,
                      "there is no %s, so the guests of a drained host wait for its uncordon",
                      survey->has_registry ? "second host" : "registry");
    else if (survey->stuck_count == 0)
        kc_doctor_add(doctor, KC_CHECK_DRAIN, KC_OK, NULL, "the guests of any one host could resume on the others");
}

void kc_doctor_check_drain(struct kc_doctor *doctor) {
    struct survey survey = {.doctor = doctor,
                            .seen = json_object(),
                            .borrowed = json_array(),
                            .sets = json_object(),
                            .exceeded = json_object(),
                            .stuck = json_object()};
    struct cc_err why = {0};

    if (read_cluster(&survey, &why) == 0)
        check_hosts(&survey);
    else
        kc_doctor_add(doctor, KC_CHECK_DRAIN, KC_SKIPPED, NULL, "not checked: %s", why.msg);
    kc_overdue_copies_report(doctor, &survey.overdue);
    for (struct node *node = survey.nodes; node; node = node->next)
        cc_object_unref(node->object);
    json_decref(survey.borrowed);
    json_decref(survey.seen);
    json_decref(survey.sets);
    json_decref(survey.exceeded);
    json_decref(survey.stuck);
    cc_arena_done(&survey.arena);
}
