/* The check `keys` of `kubectl cocoon doctor`: the snapshots that are plain, or need an old or a missing key. It finds
 * repositories through sets and CocoonSnapshots, since many registries have no catalog. */
#include "api/cocoonset.h"
#include "api/cocoonsnapshot.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "doctor/checks.h"
#include "meta/encryption_mode.h"
#include "meta/epoch.h"
#include "meta/keys.h"
#include "meta/records.h"
#include "oci/encryption.h"
#include "oci/pages.h"

struct survey {
    struct kc_doctor *doctor;
    json_t *valid, *current; /* true by the name of a key */
    json_t *repositories;    /* true by name */
    int up_to_date;
};

static int add_key(void *ctx, const json_t *secret, struct cc_err *err CC_UNUSED) {
    const struct survey *survey = ctx;
    const char *name = cc_text_or(cc_json_text(cc_json_member(secret, "metadata"), "name"), "");
    struct cc_snapshot_key key;

    cc_json_set_bool(survey->valid, name,
                     cc_snapshot_key_decode(name, cc_json_text(cc_json_member(secret, "data"), "key"), &key));
    return 0;
}

static void add_name(json_t *names, const char *name) {
    if (!cc_text_is_empty(name))
        cc_json_set_bool(names, name, true);
}

static int add_current(void *ctx, const json_t *config_map, struct cc_err *err CC_UNUSED) {
    const struct survey *survey = ctx;

    add_name(survey->current, cc_json_text(cc_json_member(config_map, "data"), "current"));
    return 0;
}

static int add_repositories(void *ctx, const json_t *object, struct cc_err *err CC_UNUSED) {
    static const char *const lists[] = {"agents", "toolboxes", "members"};
    const struct survey *survey = ctx;
    const json_t *annotations = cc_json_path(object, "metadata", "annotations", NULL);
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_reclaim_record record = {0};

    for (size_t list = 0; list < CC_ARRAY_LENGTH(lists); list++) {
        const json_t *items = cc_json_path(object, "status", lists[list], NULL);

        for (size_t i = 0; i < json_array_size(items); i++)
            add_name(survey->repositories, cc_json_text(json_array_get(items, i), "vmName"));
    }
    cc_ignore(cc_reclaim_parse(cc_json_text(annotations, CC_KEY_HIBERNATE_RECLAIM), &arena, &record),
              "the operator reports it");
    for (size_t i = 0; i < record.vms.count; i++)
        add_name(survey->repositories, record.vms.items[i]);
    return 0;
}

/* The ConfigMaps come before the Secrets, so that a key that is created meanwhile does not seem to be missing. */
CC_YIELDS static int read_objects(struct survey *survey, struct cc_err *err) {
    struct kc_app *app = survey->doctor->app;
    const struct {
        struct cc_kube_selection selection;
        cc_kube_item_fn add;
    } lists[] = {
        {{.resource = &cc_current_key_resource, .namespace = app->arguments.keys}, add_current},
        {{.resource = &cc_key_resource, .namespace = app->arguments.keys}, add_key},
        {{.resource = &cc_cocoonset_resource, .namespace = ""}, add_repositories},
        {{.resource = &cc_cocoonsnapshot_resource, .namespace = ""}, add_repositories},
    };
    int rc = 0;

    for (size_t i = 0; rc == 0 && i < CC_ARRAY_LENGTH(lists); i++)
        rc = cc_kube_list(&app->kube, &lists[i].selection, lists[i].add, NULL, survey, NULL, err);
    return rc;
}

static void judge(struct survey *survey, const char *repository, const char *tag, const char *key) {
    struct kc_doctor *doctor = survey->doctor;

    if (!key)
        kc_doctor_add(doctor, KC_CHECK_KEYS, KC_WARNING, "hibernate the guest again, or delete the snapshot",
                      "%s:%s is not encrypted", repository, tag);
    else if (!cc_json_bool(survey->valid, key))
        kc_doctor_add(doctor, KC_CHECK_KEYS, KC_FAILED, "restore that Secret from a backup",
                      "%s:%s needs the key %.80s, which is missing or wrong", repository, tag, key);
    else if (!cc_json_bool(survey->current, key))
        kc_doctor_add(doctor, KC_CHECK_KEYS, KC_OK, NULL, "%s:%s needs the old key %s", repository, tag, key);
    else
        survey->up_to_date++;
}

CC_YIELDS static void check_repository(struct survey *survey, const struct cc_registry *registry, const char *name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist tags = {0};
    struct cc_err why = {0};
    int rc = registry->ops->list_tags(registry->ctx, name, &arena, &tags, &why);

    for (size_t i = 0; rc == 0 && i < tags.count; i++) {
        struct cc_base_tag found cc_cleanup(cc_base_tag_done) = {0};

        rc = cc_is_pin_tag(tags.items[i]) ? 0 : cc_base_tag_read(registry, name, tags.items[i], &found, &why);
        if (found.manifest)
            judge(survey, name, tags.items[i], cc_manifest_key(found.manifest));
    }
    if (rc != 0 && rc != CC_CANCELED)
        kc_doctor_add(survey->doctor, KC_CHECK_KEYS, KC_FAILED, "check your access to the registry",
                      "%s is not checked: %s", name, why.msg);
}

CC_YIELDS static void check_all(struct survey *survey, const struct cc_registry *registry) {
    const char *name;
    json_t *value;

    json_object_foreach (survey->current, name, value) {
        if (!cc_json_bool(survey->valid, name))
            kc_doctor_add(survey->doctor, KC_CHECK_KEYS, KC_FAILED, "restore that Secret from a backup",
                          "the current key %.80s is missing or wrong, so its namespace cannot hibernate", name);
    }
    json_object_foreach (survey->repositories, name, value)
        check_repository(survey, registry, name);
    kc_doctor_add(survey->doctor, KC_CHECK_KEYS, KC_OK, NULL, "%d tags use a current key", survey->up_to_date);
}

void kc_doctor_check_keys(struct kc_doctor *doctor, const struct cc_registry *registry) {
    struct survey survey = {doctor, json_object(), json_object(), json_object(), 0};
    struct cc_err why = {0};

    if (read_objects(&survey, &why) == 0)
        check_all(&survey, registry);
    else
        kc_doctor_add_unreadable(doctor, KC_CHECK_KEYS, &why);
    json_decref(survey.valid);
    json_decref(survey.current);
    json_decref(survey.repositories);
}
