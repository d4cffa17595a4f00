/* The part of the check `registry` that says how fast periodic copies fill a registry that does not free them. */
#include "doctor/checks.h"

#include <inttypes.h>

#include "aio/fiber.h"
#include "aio/loop.h"
#include "api/pod.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/last_copy.h"
#include "oci/reference.h"

#define MIB (1024.0 * 1024.0)
#define DAY_S (24.0 * 3600.0)
#define INTERVAL_VARIABLE "VK_COPY_INTERVAL_SECONDS"
#define INTERVAL_S_DEFAULT 3600
#define EXAMPLE_MIB 100
#define QUAY_DAYS 14

enum kc_replaced kc_delete_replaced(const struct cc_registry *registry, const char *repository, const char *digest) {
    struct cc_err why = {0};
    bool is_present = false;
    int rc = registry->ops->has_manifest(registry->ctx, repository, digest, &is_present, NULL, NULL, &why);

    if (rc == 0 && !is_present)
        return KC_REPLACED_HIDDEN;
    rc = registry->ops->delete_manifest(registry->ctx, repository, digest, &why);
    if ((rc != 0 && rc != CC_UNSUPPORTED && rc != CC_DENIED) ||
        registry->ops->has_manifest(registry->ctx, repository, digest, &is_present, NULL, NULL, &why) != 0)
        return KC_REPLACED_UNKNOWN;
    return is_present ? KC_REPLACED_KEPT : KC_REPLACED_DELETED;
}

static int read_interval(void *interval_s, const json_t *daemon_set, struct cc_err *err CC_UNUSED) {
    const json_t *container, *variable;
    size_t i, k;
    int64_t seconds;

    json_array_foreach (cc_json_path(daemon_set, "spec", "template", "spec", "containers", NULL), i, container) {
        json_array_foreach (cc_json_member(container, "env"), k, variable) {
            if (cc_text_equal(cc_json_text(variable, "name"), INTERVAL_VARIABLE) &&
                cc_parse_int64(cc_text_or(cc_json_text(variable, "value"), ""), 0, INT32_MAX, &seconds))
                *(int64_t *)interval_s = seconds;
        }
    }
    return 0;
}

CC_YIELDS static int64_t interval_s_of(struct kc_doctor *doctor) {
    const struct cc_kube_selection agents = {.resource = &kc_daemon_set_resource,
                                             .namespace = kc_doctor_node_namespace(doctor),
                                             .label_selector = "app.kubernetes.io/part-of=cocoon"};
    int64_t interval_s = INTERVAL_S_DEFAULT;
    CC_DEADLINE_MS(KC_CALL_MS);

    cc_ignore(cc_kube_list(&doctor->app->kube, &agents, read_interval, NULL, &interval_s, NULL, &(struct cc_err){0}),
              "the message names the interval that it assumes");
    return interval_s;
}

struct survey {
    struct cc_arena *arena;
    size_t guests;
    const char *samples[KC_GROWTH_SAMPLES_MAX]; /* VM names; each guest is equally likely to be among them */
};

static int count_guest(void *ctx, const json_t *pod, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const json_t *annotations = cc_json_path(pod, "metadata", "annotations", NULL);

    if (!cc_json_text(annotations, CC_KEY_LAST_COPY) || cc_text_is_empty(cc_json_text(annotations, CC_KEY_VM_ID)))
        return 0;
    size_t slot = survey->guests < KC_GROWTH_SAMPLES_MAX ? survey->guests : cc_random_below(survey->guests + 1);

    if (slot < KC_GROWTH_SAMPLES_MAX)
        survey->samples[slot] = cc_json_text_dup(annotations, CC_KEY_VM_NAME, survey->arena);
    survey->guests++;
    return 0;
}

/* Estimates the bytes that one copy of every guest uploads. 0 = unknown. */
CC_YIELDS static double bytes_of_a_round(struct kc_doctor *doctor, const struct cc_registry *registry,
                                         size_t *ret_guests) {
    const struct cc_kube_selection pods = {.resource = &cc_pod_resource, .namespace = ""};
    struct survey survey = {.arena = &doctor->app->arena};
    struct cc_err why = {0};
    double sum = 0, sampled = 0;
    CC_DEADLINE_MS(KC_CALL_MS);

    if (cc_kube_list(&doctor->app->kube, &pods, count_guest, NULL, &survey, NULL, &why) != 0)
        return 0;
    for (size_t i = 0; i < survey.guests && i < KC_GROWTH_SAMPLES_MAX; i++) {
        struct cc_strmap annotations = {0};
        bool is_found = false;
        int64_t bytes;

        if (cc_registry_annotations(registry, survey.samples[i], CC_TAG_BASE, survey.arena, &is_found, &annotations,
                                    &why) != 0)
            continue;
        sampled++;
        if (cc_parse_int64(cc_strmap_text(&annotations, CC_ANNOTATION_UPLOADED_BYTES), 0, INT64_MAX, &bytes))
            sum += (double)bytes;
    }
    *ret_guests = survey.guests;
    return sampled > 0 ? sum / sampled * (double)survey.guests : 0;
}

static const char *format_size(double bytes, struct cc_arena *arena) {
    return bytes < 1024 * MIB ? cc_arena_printf(arena, "%.1f MiB", bytes / MIB)
                              : cc_arena_printf(arena, "%.1f GiB", bytes / MIB / 1024);
}

void kc_doctor_check_growth(struct kc_doctor *doctor, const struct cc_registry *registry, const char *base,
                            enum kc_replaced replaced) {
    struct cc_arena *arena = &doctor->app->arena;
    int64_t interval_s = replaced == KC_REPLACED_HIDDEN || replaced == KC_REPLACED_KEPT ? interval_s_of(doctor) : 0;
    size_t guests = 0;

    if (interval_s == 0)
        return;
    double measured = bytes_of_a_round(doctor, registry, &guests);
    double daily = (measured > 0 ? measured : EXAMPLE_MIB * MIB) * DAY_S / (double)interval_s;
    const char *basis = measured > 0 ? cc_arena_printf(arena, "if %zu guest%s what the last copy did", guests,
                                                       guests == 1 ? " uploads" : "s each upload")
                                     : cc_arena_printf(arena, "for each guest that uploads %d MiB", EXAMPLE_MIB);
    const char *rate = cc_arena_printf(arena, "grows by about %s a day %s every %" PRId64 " s",
                                       format_size(daily, arena), basis, interval_s);

    if (replaced == KC_REPLACED_KEPT)
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_WARNING,
                      "delete untagged manifests regularly, or raise node.copyIntervalSeconds; 0 turns copies off",
                      "%s never frees a replaced periodic copy, so it %s", base, rate);
    else
        kc_doctor_add(doctor, KC_CHECK_REGISTRY, KC_WARNING,
                      "on Quay, shorten the organization's time machine; or raise node.copyIntervalSeconds",
                      "%s frees a replaced periodic copy only after a period of its own. Until then it %s, which is %s "
                      "in Quay's default of %d days",
                      base, rate, format_size(daily * QUAY_DAYS, arena), QUAY_DAYS);
}
