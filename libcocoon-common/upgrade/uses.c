#include "upgrade/uses.h"

#include <arpa/inet.h>
#include <string.h>

#include "api/cocoonpool.h"
#include "api/cocoonset.h"
#include "base/json.h"
#include "base/text.h"
#include "oci/image_ref.h"

#define NETWORK_CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_.-" /* as CNI has them */
#define NETWORK_BYTES_MAX 63

static bool is_well_formed(enum cc_use_kind kind, const char *value) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct in6_addr address;
    struct cc_image_ref ref;

    if (cc_text_is_empty(value))
        return false;
    if (kind == CC_USE_IMAGE)
        return cc_image_ref_parse(value, &arena, &ref, NULL) == 0;
    if (kind == CC_USE_NETWORK)
        return strlen(value) <= NETWORK_BYTES_MAX && value[strspn(value, NETWORK_CHARACTERS)] == '\0';
    return inet_pton(AF_INET, value, &address) == 1 || inet_pton(AF_INET6, value, &address) == 1;
}

static void add(struct cc_upgrade_uses *uses, enum cc_use_kind kind, const char *namespace, const char *value) {
    json_t *values = json_object_get(uses->of[kind], namespace);

    if (!is_well_formed(kind, value) || json_object_get(values, value))
        return;
    if (uses->counts[kind] == CC_UPGRADE_USES_MAX || json_object_size(values) == CC_UPGRADE_USES_PER_NAMESPACE_MAX) {
        uses->is_cut = true;
        return;
    }
    if (!uses->of[kind])
        uses->of[kind] = json_object();
    if (!values) {
        values = json_object();
        cc_json_set_new(uses->of[kind], namespace, values);
    }
    cc_json_set_new(values, value, json_true());
    uses->counts[kind]++;
}

static void add_guest(struct cc_upgrade_uses *uses, const char *namespace, const json_t *guest) {
    const char *mode = cc_json_text(guest, "mode");

    if (cc_text_equal(mode, "static")) {
        add(uses, CC_USE_ADDRESS, namespace, cc_json_text(guest, "staticIP"));
        return;
    }
    add(uses, CC_USE_NETWORK, namespace, cc_json_text(guest, "network"));
    if (cc_text_equal(mode, "run") && !cc_text_equal(cc_json_text(guest, "os"), "macos"))
        add(uses, CC_USE_IMAGE, namespace, cc_json_text(guest, "image"));
}

void cc_upgrade_uses_add(struct cc_upgrade_uses *uses, const char *namespace, const json_t *spec) {
    const json_t *toolbox;
    size_t i;

    if (cc_text_is_empty(namespace) || !cc_name_is_dns1123_subdomain(namespace))
        return;
    add_guest(uses, namespace, cc_json_member(spec, "agent"));
    json_array_foreach (cc_json_member(spec, "toolboxes"), i, toolbox)
        add_guest(uses, namespace, toolbox);
}

static const char *namespace_of(const json_t *object) {
    return cc_json_text(cc_json_member(object, "metadata"), "namespace");
}

static int add_set(void *uses, const json_t *set, struct cc_err *err CC_UNUSED) {
    cc_upgrade_uses_add(uses, namespace_of(set), cc_json_member(set, "spec"));
    return 0;
}

static int add_pool(void *uses, const json_t *pool, struct cc_err *err CC_UNUSED) {
    cc_upgrade_uses_add(uses, namespace_of(pool), cc_json_path(pool, "spec", "template", "spec", NULL));
    return 0;
}

int cc_upgrade_uses_read(const struct cc_kube *kube, struct cc_upgrade_uses *uses, struct cc_err *err) {
    const struct cc_kube_selection pools = {&cc_cocoonpool_resource, "", NULL, NULL};
    const struct cc_kube_selection sets = {&cc_cocoonset_resource, "", NULL, NULL};
    int rc = cc_kube_list(kube, &pools, add_pool, NULL, uses, NULL, err);

    if (rc == 0 || rc == CC_NOT_FOUND)
        rc = cc_kube_list(kube, &sets, add_set, NULL, uses, NULL, err);
    return rc == CC_NOT_FOUND ? 0 : rc;
}

void cc_upgrade_uses_done(struct cc_upgrade_uses *uses) {
    for (size_t i = 0; i < CC_USE_KIND_COUNT; i++)
        cc_json_decref_p(&uses->of[i]);
}
