#include "upgrade/exemptions.h"

#include "api/cocoonset.h"
#include "api/pod.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"

#define VALUE "admission.excludedNamespaces"

static const struct cc_kube_resource policies = {.api_version = "admissionregistration.k8s.io/v1",
                                                 .kind = "ValidatingAdmissionPolicy",
                                                 .plural = "validatingadmissionpolicies"};

struct use {
    bool has_pods, has_forbidden_pod;
};

static const json_t *exempt_by(const json_t *selector) {
    return cc_json_member(json_array_get(cc_json_member(selector, "matchExpressions"), 0), "values");
}

static bool has_name(const json_t *names, const json_t *name) {
    const json_t *item;
    size_t i;

    json_array_foreach (names, i, item)
        if (json_equal(item, name))
            return true;
    return false;
}

static bool has_item(const json_t *list, const char *field, const char *value) {
    const json_t *item;
    size_t i;

    json_array_foreach (list, i, item)
        if (cc_text_equal(cc_json_text(item, field), value))
            return true;
    return false;
}

static int add_pod(void *ctx, const json_t *pod, struct cc_err *err CC_UNUSED) {
    struct use *use = ctx;
    const json_t *metadata = cc_json_member(pod, "metadata");
    bool is_for_vm_host = cc_json_path(metadata, "annotations", CC_KEY_VM_NAME, NULL) ||
                          has_item(cc_json_path(pod, "spec", "tolerations", NULL), "key", CC_KEY_PROVIDER_TAINT);

    use->has_pods = true;
    use->has_forbidden_pod |=
        is_for_vm_host && !has_item(cc_json_member(metadata, "ownerReferences"), "kind", cc_cocoonset_resource.kind);
    return 0;
}

static json_t *finding_for(const char *namespace, struct use use) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *message =
        cc_arena_printf(&arena, "namespace %s would no longer be exempt from the admission rules for pods%s", namespace,
                        use.has_forbidden_pod ? ", and has pods for virtual Nodes that belong to no CocoonSet" : "");
    const char *remedy = cc_arena_printf(
        &arena, "if its users need the exemption and are administrators, set " VALUE "={%s}. %s", namespace,
        use.has_forbidden_pod ? "To apply the rules, use --set-json '" VALUE "=[]'"
                              : "CocoonSets and ordinary pods do not need it");

    return json_pack("{s:s, s:s, s:b}", "message", message, "remedy", remedy, "warning", !use.has_forbidden_pod);
}

int cc_upgrade_check_exemptions(const struct cc_kube *kube, const json_t *wanted, json_t *findings,
                                struct cc_err *err) {
    const struct cc_kube_ref ref = {.resource = &policies, .name = "pods.validate.cocoonstack.io"};
    json_t *policy cc_cleanup(cc_json_decref_p) = NULL, *name;
    size_t i;
    int rc = cc_kube_get(kube, &ref, &policy, err);

    if (rc != 0)
        return rc == CC_NOT_FOUND ? 0 : rc;
    const json_t *installed = exempt_by(cc_json_path(policy, "spec", "matchConstraints", "namespaceSelector", NULL));

    json_array_foreach (installed, i, name) {
        const struct cc_kube_selection pods = {&cc_pod_resource, json_string_value(name), NULL, NULL};
        struct use use = {0};

        if (cc_text_is_empty(json_string_value(name)) || has_name(exempt_by(wanted), name))
            continue;
        if (cc_kube_list(kube, &pods, add_pod, NULL, &use, NULL, err) != 0)
            return cc_err_wrap(err, "namespace %s would lose its exemption, unless you set " VALUE,
                               json_string_value(name));
        if (use.has_pods)
            cc_json_append_new(findings, finding_for(json_string_value(name), use));
    }
    return 0;
}
