/* The check `crds` of `kubectl cocoon doctor`. */
#include "doctor/checks.h"

#include "base/json.h"
#include "base/text.h"

#define APPLY_COMMAND "`kubectl apply --server-side --force-conflicts -f charts/cocoon/crds`"
#define APPLY_REMEDY "run `helm upgrade` with crds.upgrade=true, or " APPLY_COMMAND

static const struct cc_kube_resource crd_resource = {.api_version = "apiextensions.k8s.io/v1",
                                                     .kind = "CustomResourceDefinition",
                                                     .plural = "customresourcedefinitions"};

static const char *const plurals[] = {"cocoonsets", "cocoonhibernations", "cocoonsnapshots", "cocoonpools",
                                      "cocoonclaims"};

static const json_t *find(const json_t *array, const char *key, const char *value) {
    const json_t *item;
    size_t i;

    json_array_foreach (array, i, item) {
        if (cc_text_equal(cc_json_text(item, key), value))
            return item;
    }
    return NULL;
}

static bool check_served(struct kc_doctor *doctor, const char *name, const json_t *crd) {
    const json_t *established = find(cc_json_path(crd, "status", "conditions", NULL), "type", "Established");
    const json_t *version = find(cc_json_path(crd, "spec", "versions", NULL), "name", "v1");

    if (cc_json_path(crd, "metadata", "deletionTimestamp", NULL))
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED,
                      "its objects are deleted with it; when it is gone, apply the CRD and the objects again",
                      "CRD %s is being deleted", name);
    else if (!cc_text_equal(cc_json_text(established, "status"), "True"))
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED,
                      "read its conditions with `kubectl describe crd`; another CRD may use one of its names",
                      "CRD %s is not established", name);
    else if (!cc_json_bool(version, "served") || !cc_json_path(version, "subresources", "status", NULL))
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED, APPLY_REMEDY,
                      "CRD %s does not serve v1 with a status subresource", name);
    else
        return true;
    return false;
}

void kc_doctor_check_crds(struct kc_doctor *doctor) {
    bool all_ok = true;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(plurals); i++) {
        struct cc_kube_ref ref = {.resource = &crd_resource,
                                  .name =
                                      cc_arena_printf(&doctor->app->arena, "%s.cocoonset.cocoonstack.io", plurals[i])};
        json_t *crd cc_cleanup(cc_json_decref_p) = NULL;
        struct cc_err why = {0};
        int rc = cc_kube_get(&doctor->app->kube, &ref, &crd, &why);

        if (rc != 0 && rc != CC_NOT_FOUND) {
            kc_doctor_add_unreadable(doctor, KC_CHECK_CRDS, &why);
            return;
        }
        if (rc == CC_NOT_FOUND)
            kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED, "install the chart, or run " APPLY_COMMAND,
                          "CRD %s is not installed", ref.name);
        if (rc != 0 || !check_served(doctor, ref.name, crd))
            all_ok = false;
    }
    if (all_ok)
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_OK, NULL,
                      "CocoonSet, CocoonHibernation and CocoonSnapshot are served, as are CocoonPool and CocoonClaim");
}
