#include "cluster/cluster.h"

#include <stdlib.h>

#include "aio/fiber.h"
#include "api/node.h"
#include "api/summary.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"

struct listing {
    struct kc_app *app;
    const struct cc_kube_resource *resource;
    const struct cc_object **items;
    size_t count, capacity;
};

static int take_item(void *ctx, const json_t *item, struct cc_err *err) {
    struct listing *listing = (struct listing *)ctx;
    struct cc_object *object = NULL;
    struct cc_err why = {0};

    (void)err;
    if (listing->resource->decode(item, &object, &why) != 0) {
        const char *name = cc_json_text(cc_json_member(item, "metadata"), "name");
        fprintf(listing->app->progress, "warning: %s %s left out: %s\n", listing->resource->kind, cc_text_or(name, "?"),
                why.msg);
        return 0;
    }
    if (listing->count == listing->capacity) {
        listing->capacity = listing->capacity ? listing->capacity * 2 : 64;
        listing->items = cc_xrealloc(listing->items, listing->capacity * sizeof(*listing->items));
    }
    listing->items[listing->count++] = object;
    return 0;
}

static void drop_items(void *ctx) {
    struct listing *listing = (struct listing *)ctx;

    for (size_t i = 0; i < listing->count; i++)
        cc_object_unref(listing->items[i]);
    listing->count = 0;
}

int kc_list(struct kc_app *app, const struct cc_kube_resource *resource, const char *label_selector,
            struct cc_object_list *ret, struct cc_err *err) {
    CC_DEADLINE_MS(KC_CALL_MS);
    struct listing listing = {.app = app, .resource = resource};
    struct cc_kube_selection selection = {
        .resource = resource, .namespace = app->namespace, .label_selector = label_selector};
    int rc = cc_kube_list(&app->kube, &selection, take_item, drop_items, &listing, NULL, err);

    if (rc != 0) {
        drop_items(&listing);
        free(listing.items);
        return rc;
    }
    *ret = (struct cc_object_list){.items = listing.items, .count = listing.count};
    return 0;
}

int kc_list_if_allowed(struct kc_app *app, const struct cc_kube_resource *resource, const char *label_selector,
                       struct cc_object_list *ret, struct cc_err *err) {
    int rc = kc_list(app, resource, label_selector, ret, err);

    return rc == CC_DENIED ? 0 : rc;
}

int kc_check_node(struct kc_app *app, const char *node, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &cc_node_resource, .name = node};
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object_list nodes cc_cleanup(cc_object_list_done) = {0};
    int rc = cc_kube_get(&app->kube, &ref, &json, err);

    if (rc == CC_DENIED)
        fprintf(app->progress,
                "warning: you may not read Nodes, so %s is not checked; if no virtual Node has that name, the guest "
                "waits until you name another\n",
                node);
    if (rc == CC_NOT_FOUND)
        app->hint = "`kubectl get nodes -l " CC_KEY_NODE_ROLE "` lists the nodes that run guests";
    if (rc != 0 || cc_json_path(json, "metadata", "labels", CC_KEY_NODE_ROLE, NULL))
        return rc == CC_DENIED ? 0 : rc;
    rc = kc_list_if_allowed(app, &cc_node_resource, CC_KEY_NODE_ROLE, &nodes, err);
    for (size_t i = 0; i < nodes.count; i++)
        if (cc_text_equal(cc_strmap_text(&nodes.items[i]->meta.annotations, CC_KEY_HOST_NODE), node))
            return cc_err_set(err, CC_INVALID, "Node %s is a host; its guests run on the virtual Node %s, so name that",
                              node, nodes.items[i]->meta.name);
    return rc;
}

int kc_get_path(struct kc_app *app, const char *path, int64_t limit_ms, struct kc_response *ret, struct cc_err *err) {
    CC_DEADLINE_MS(limit_ms);
    const struct cc_kube_transport *transport = &app->kube.transport;
    struct cc_kube_exchange exchange = {.method = "GET", .path = path};
    struct cc_kube_answer answer = {0};
    json_t *document cc_cleanup(cc_json_decref_p) = NULL;
    char body[KC_RESPONSE_BYTES_MAX + 1];
    size_t used = 0, count = 1;
    int rc = transport->ops->open(transport->ctx, &exchange, &answer, err);

    if (rc != 0)
        return rc;
    /* The status is known, so a body that breaks off only shortens the message. */
    while (used < KC_RESPONSE_BYTES_MAX && count > 0 &&
           transport->ops->read(transport->ctx, answer.stream, body + used, KC_RESPONSE_BYTES_MAX - used, &count,
                                NULL) == 0)
        used += count;
    transport->ops->close(transport->ctx, answer.stream);
    body[used] = '\0';
    cc_ignore(cc_json_parse(body, used, KC_RESPONSE_BYTES_MAX, &document, NULL), "it is plain text then");
    bool is_status = cc_text_equal(cc_json_text(document, "kind"), "Status");
    char *message cc_cleanup(cc_free_p) = cc_text_trim(is_status ? cc_json_text(document, "message") : body);
    *ret = (struct kc_response){answer.status, is_status, cc_arena_strdup(&app->arena, message)};
    return 0;
}

void kc_mark_created_by(const struct kc_app *app, json_t *object) {
    if (!app->created_by)
        return;
    json_t *mark cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:{s:s}}}", "metadata", "annotations", CC_KEY_CREATED_BY, app->created_by);

    json_object_update_recursive(object, mark);
}

struct cc_kube_ref kc_ref(const struct kc_app *app, const struct cc_kube_resource *resource, const char *name) {
    return (struct cc_kube_ref){.resource = resource, .namespace = app->namespace, .name = name};
}

int kc_get(struct kc_app *app, const struct cc_kube_resource *resource, const char *name, const struct cc_object **ret,
           struct cc_err *err) {
    CC_DEADLINE_MS(KC_CALL_MS);
    struct cc_kube_ref ref = kc_ref(app, resource, name);
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_object *object = NULL;
    int rc = cc_kube_get(&app->kube, &ref, &json, err);

    if (rc == 0)
        rc = resource->decode(json, &object, err);
    if (rc == 0)
        *ret = object;
    return rc;
}

int kc_get_set(struct kc_app *app, const char *name, const struct cc_cocoonset **ret, struct cc_err *err) {
    const struct cc_object *object = NULL;
    int rc = kc_get(app, &cc_cocoonset_resource, name, &object, err);

    if (rc == 0)
        *ret = cc_cocoonset_of(object);
    return rc;
}
