/* The check `sandbox` of `kubectl cocoon doctor`: a guest boots, runs a command, hibernates and resumes. */
#include "doctor/checks.h"

#include "aio/fiber.h"
#include "api/node.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "cluster/notice.h"

#define POLL_MS 1000
#define LINE_START "cocoon-doctor "
/* The random id exists only in the memory of this shell. */
#define COMMAND                                                                                                        \
    "read -r id < /proc/sys/kernel/random/uuid; n=0; while :; do n=$((n + 1)); echo \"" LINE_START                     \
    "$id $n\"; sleep 1; done"

struct trial {
    struct kc_app *app;
    const char *name, *pod;
    const char *id; /* that the command printed first; NULL = none yet */
    int64_t count;
};

static struct cc_kube_ref set_ref(const struct trial *trial) {
    return (struct cc_kube_ref){&cc_cocoonset_resource, KC_DOCTOR_SANDBOX_NAMESPACE, trial->name, NULL};
}

/* shutdownTime deletes the set if this program is killed. */
CC_YIELDS static int create(struct trial *trial, struct cc_err *err) {
    const struct kc_arguments *arguments = &trial->app->arguments;
    struct cc_wall end = {cc_now_wall().ns + (int64_t)24 * 3600 * CC_NS_PER_S};
    struct cc_kube_ref ref = set_ref(trial);
    char time[CC_RFC3339_BYTES];
    json_t *agent = json_pack("{s:s, s:s, s:b, s:[s, s, s], s:{s:{s:s, s:s}}}", "mode", "run", "image",
                              arguments->sandbox, "lockRootPassword", true, "command", "sh", "-c", COMMAND, "resources",
                              "limits", "cpu", "1", "memory", "512Mi");
    json_t *set cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:{s:s, s:s*, s:o?, s:{s:s, s:s}}}", "apiVersion", ref.resource->api_version,
                  "kind", ref.resource->kind, "metadata", "name", trial->name, "spec", "snapshotPolicy", "never",
                  "nodePool", arguments->node_pool, "agent", agent, "lifecycle", "shutdownTime",
                  cc_rfc3339_seconds(end, time), "shutdownPolicy", "Delete");

    kc_mark_created_by(trial->app, set);
    return cc_kube_create(&trial->app->kube, &ref, set, NULL, err);
}

CC_YIELDS static int set_suspend(struct trial *trial, bool value, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = json_pack("{s:{s:b}}", "spec", "suspend", value);
    struct cc_kube_ref ref = set_ref(trial);

    return cc_kube_patch(&trial->app->kube, &ref, CC_PATCH_MERGE, patch, NULL, err);
}

CC_YIELDS static int suspend(struct trial *trial, struct cc_err *err) {
    return set_suspend(trial, true, err);
}

CC_YIELDS static int resume(struct trial *trial, struct cc_err *err) {
    return set_suspend(trial, false, err);
}

CC_YIELDS static int check_phase(struct trial *trial, const char *wanted, struct cc_err *err) {
    json_t *set cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_kube_ref ref = set_ref(trial);
    int rc = cc_kube_get(&trial->app->kube, &ref, &set, err);
    const char *phase = cc_json_text(cc_json_member(set, "status"), "phase");

    if (rc != 0 || cc_text_equal(phase, wanted))
        return rc;
    return cc_err_set(err, CC_UNAVAILABLE, "its phase is %s", cc_text_or(phase, "not set"));
}

CC_YIELDS static int check_running(struct trial *trial, struct cc_err *err) {
    return check_phase(trial, "Running", err);
}

CC_YIELDS static int check_suspended(struct trial *trial, struct cc_err *err) {
    return check_phase(trial, "Suspended", err);
}

/* The API server reaches logs as it reaches exec: with the node's certificate, and through any tunnel. */
CC_YIELDS static int check_output(struct trial *trial, struct cc_err *err) {
    struct cc_arena *arena = &trial->app->arena;
    const char *path = cc_arena_printf(
        arena, "/api/v1/namespaces/" KC_DOCTOR_SANDBOX_NAMESPACE "/pods/%s/log?tailLines=1", trial->pod);
    struct kc_response response;
    int rc = kc_get_path(trial->app, path, KC_CALL_MS, &response, err);
    int64_t count = 0;

    if (rc != 0)
        return rc;
    if (response.status != 200 || !cc_text_starts_with(response.message, LINE_START))
        return cc_err_set(err, CC_UNAVAILABLE, "its log reads \"%.400s\" (HTTP %d)", response.message, response.status);
    char *rest = cc_arena_strdup(arena, response.message + strlen(LINE_START));
    const char *id = strsep(&rest, " ");

    if (trial->id && !cc_text_equal(id, trial->id))
        return cc_err_set(err, CC_UNAVAILABLE, "its command has started again");
    if (!cc_parse_int64(cc_text_or(rest, ""), trial->count + 1, INT32_MAX, &count))
        return cc_err_set(err, CC_UNAVAILABLE, "its command does not count beyond %lld", (long long)trial->count);
    trial->id = id;
    trial->count = count;
    return 0;
}

static const struct step {
    const char *name;
    CC_YIELDS int (*start)(struct trial *trial, struct cc_err *err); /* once; may be NULL */
    CC_YIELDS int (*check)(struct trial *trial, struct cc_err *err); /* until it passes; may be NULL */
    const char *remedy;
} steps[] = {
    {"create", .start = create,
     .remedy = "create the namespace " KC_DOCTOR_SANDBOX_NAMESPACE ", and check your rights in it"},
    {"boot", .check = check_running,
     .remedy = "choose an image with sh that the hosts can pull (test.image), and check that a virtual Node of the "
               "node pool has "
               "1 CPU, 512Mi and 10Gi free"},
    {"run a command", .check = check_output,
     .remedy =
         "for a certificate error set node.approveCertificates, or node.hostKubeletCertificate on EKS; on k3s and RKE2 "
         "set `egress-selector-mode: disabled`; else let the control plane reach node.kubeletPort"},
    {"hibernate", .start = suspend, .check = check_suspended,
     .remedy = "check that the hosts may push to registry.url, and have free disk space"},
    {"resume", .start = resume, .check = check_running,
     .remedy = "check that the hosts may pull from registry.url, and have the same hypervisor, CPU model and MTU"},
    {"keep its memory", .check = check_output,
     .remedy = "read the log of its vk-cocoon, and the events in that namespace"},
};

CC_YIELDS static int run_step(struct trial *trial, const struct step *step, struct cc_err *err) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), trial->app->arguments.timeout_ms);
    struct kc_notice notice cc_cleanup(kc_notice_end);

    kc_notice_begin(&notice, trial->app->progress, "CocoonSet " KC_DOCTOR_SANDBOX_NAMESPACE "/%s to %s", trial->name,
                    step->name);
    int rc = step->start ? step->start(trial, err) : 0;

    if (rc != 0 || !step->check)
        return rc;
    do
        rc = step->check(trial, err);
    while (rc != 0 && cc_mono_is_before(cc_now_mono(), end) && cc_sleep_ms(POLL_MS, NULL) == 0);
    return rc;
}

struct warning {
    const struct trial *trial;
    const char *text;
};

static int note_warning(void *ctx, const json_t *event, struct cc_err *err) {
    struct warning *warning = ctx;

    (void)err;
    if (cc_text_starts_with(cc_json_text(cc_json_member(event, "involvedObject"), "name"), warning->trial->name))
        warning->text = cc_arena_printf(&warning->trial->app->arena, "%.1000s; %.400s", warning->text,
                                        cc_text_or(cc_json_text(event, "message"), ""));
    return 0;
}

/* Those of the set and its pod, each after "; ". */
CC_YIELDS static const char *warnings_of(const struct trial *trial) {
    struct cc_kube_selection events = {&cc_event_resource, KC_DOCTOR_SANDBOX_NAMESPACE, NULL, "type=Warning"};
    struct warning warning = {trial, ""};

    cc_ignore(cc_kube_list(&trial->app->kube, &events, note_warning, NULL, &warning, NULL, &(struct cc_err){0}),
              "they only explain a failure");
    return warning.text;
}

void kc_doctor_check_sandbox(struct kc_doctor *doctor) {
    struct kc_app *app = doctor->app;
    struct trial trial = {.app = app, .name = cc_arena_printf(&app->arena, "doctor-%08x", (unsigned)cc_random())};
    struct cc_kube_ref ref = set_ref(&trial);
    struct cc_err err = {0};
    size_t done = 0;

    trial.pod = cc_arena_printf(&app->arena, "%s-0", trial.name);
    while (done < CC_ARRAY_LENGTH(steps) && run_step(&trial, &steps[done], &err) == 0)
        done++;
    if (done == CC_ARRAY_LENGTH(steps))
        kc_doctor_add(doctor, KC_CHECK_SANDBOX, KC_OK, NULL,
                      "a guest booted, ran a command, hibernated, and resumed with its memory");
    else
        kc_doctor_add(doctor, KC_CHECK_SANDBOX, KC_FAILED, steps[done].remedy, "step \"%s\" of CocoonSet %s/%s: %s%s",
                      steps[done].name, ref.namespace, ref.name, err.msg, warnings_of(&trial));
    if (done > 0 && cc_kube_delete(&app->kube, &ref, &(struct cc_kube_delete_options){.grace_s = -1}, &err) != 0)
        kc_doctor_add(doctor, KC_CHECK_SANDBOX, KC_WARNING, "delete it, or it expires in a day", "%s", err.msg);
}
