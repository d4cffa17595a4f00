/* The check `crds` of `kubectl cocoon doctor`. */
#include "doctor/checks.h"

#include "base/json.h"
#include "base/text.h"

#define APPLY_COMMAND "`kubectl apply --server-side --force-conflicts -f charts/cocoon/crds`"
#define APPLY_REMEDY "run `helm upgrade` with crds.upgrade=true, or " APPLY_COMMAND

static const struct cc_kube_resource crd_resource = {.api_version = "apiextensions.k8s.io/v1",
                                                     .kind = "CustomResourceDefinition",
                                                     .plural = "customresourcedefinitions"};

/* The API server silently drops the fields that an older CRD lacks. `fields` has some of each release. */
static const struct definition {
    const char *name;
    struct {
        const char *parent, *name;
    } fields[9];            /* ends with an empty one */
    const char *without_it; /* what is lost when it is not installed; NULL = the operator cannot run */
} definitions[] = {
    {"cocoonsets.cocoonset.cocoonstack.io",
     {{"spec", "hibernatePolicy"},
      {"spec", "disruptionPolicy"},
      {"status", "toolboxes"},
      {"status", "guests"},
      {"status", "stateLosses"},
      {"spec", "fromSnapshot"},
      {"spec", "restore"},
      {"spec", "checkpoints"}},
     NULL},
    {"cocoonhibernations.cocoonset.cocoonstack.io", {{"spec", "desire"}, {"status", "conditions"}}, NULL},
    {"cocoonsnapshots.cocoonset.cocoonstack.io",
     {{"spec", "source"}, {"status", "setSpec"}},
     "snapshot, restore, fork and checkpoints are off"},
    {"cocoonpools.cocoonset.cocoonstack.io", {{"spec", "template"}}, "pools and claims are off"},
    {"cocoonclaims.cocoonset.cocoonstack.io", {{"spec", "poolRef"}}, "pools and claims are off"},
};

static const json_t *find(const json_t *array, const char *key, const char *value) {
    const json_t *item;
    size_t i;

    json_array_foreach (array, i, item) {
        if (cc_text_equal(cc_json_text(item, key), value))
            return item;
    }
    return NULL;
}

static bool check_schema(struct kc_doctor *doctor, const struct definition *definition, const json_t *version) {
    const json_t *properties = cc_json_path(version, "schema", "openAPIV3Schema", "properties", NULL);

    for (size_t i = 0; definition->fields[i].name; i++) {
        const char *parent = definition->fields[i].parent, *name = definition->fields[i].name;
        if (cc_json_path(properties, parent, "properties", name, NULL))
            continue;
        /* Not a failure: the daemons may be as old as the CRD. */
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_WARNING, APPLY_REMEDY,
                      "CRD %s is older than this plugin: it lacks %s.%s", definition->name, parent, name);
        return false;
    }
    return true;
}

static bool check_served(struct kc_doctor *doctor, const struct definition *definition, const json_t *crd) {
    const json_t *established = find(cc_json_path(crd, "status", "conditions", NULL), "type", "Established");
    const json_t *version = find(cc_json_path(crd, "spec", "versions", NULL), "name", "v1");

    if (cc_json_path(crd, "metadata", "deletionTimestamp", NULL))
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED,
                      "its objects are deleted with it; when it is gone, apply the CRD and the objects again",
                      "CRD %s is being deleted", definition->name);
    else if (!cc_text_equal(cc_json_text(established, "status"), "True"))
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED,
                      "read its conditions with `kubectl describe crd`; another CRD may use one of its names",
                      "CRD %s is not established", definition->name);
    else if (!cc_json_bool(version, "served") || !cc_json_path(version, "subresources", "status", NULL))
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED, APPLY_REMEDY,
                      "CRD %s does not serve v1 with a status subresource", definition->name);
    else
        return check_schema(doctor, definition, version);
    return false;
}

void kc_doctor_check_crds(struct kc_doctor *doctor) {
    bool all_ok = true;

    for (size_t i = 0; i < CC_ARRAY_LENGTH(definitions); i++) {
        struct cc_kube_ref ref = {.resource = &crd_resource, .name = definitions[i].name};
        json_t *crd cc_cleanup(cc_json_decref_p) = NULL;
        struct cc_err why = {0};
        int rc = cc_kube_get(&doctor->app->kube, &ref, &crd, &why);

        /* A role that was written for an earlier release may list the CRDs by name. */
        if (rc == CC_DENIED && definitions[i].without_it) {
            kc_doctor_add(doctor, KC_CHECK_CRDS, KC_WARNING, "add that CRD to your role", "not checked: %s", why.msg);
            all_ok = false;
            continue;
        }
        if (rc != 0 && rc != CC_NOT_FOUND) {
            kc_doctor_add_unreadable(doctor, KC_CHECK_CRDS, &why);
            return;
        }
        if (rc == CC_NOT_FOUND && definitions[i].without_it)
            kc_doctor_add(doctor, KC_CHECK_CRDS, KC_WARNING, APPLY_REMEDY "; then restart the operator",
                          "CRD %s is not installed: %s", ref.name, definitions[i].without_it);
        else if (rc == CC_NOT_FOUND)
            kc_doctor_add(doctor, KC_CHECK_CRDS, KC_FAILED, "install the chart, or run " APPLY_COMMAND,
                          "CRD %s is not installed", ref.name);
        if (rc != 0 || !check_served(doctor, &definitions[i], crd))
            all_ok = false;
    }
    if (all_ok)
        kc_doctor_add(doctor, KC_CHECK_CRDS, KC_OK, NULL,
                      "CocoonSet, CocoonHibernation and CocoonSnapshot are served, as are CocoonPool and CocoonClaim");
}
