/* `kubectl cocoon reboot SET`: writes a request (meta/reboot.h), and waits for status.reboot. The set holds one request
 * and one result, so clients take turns. */
#include "commands/commands.h"

#include "aio/fiber.h"
#include "args/sizes.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "cluster/set_progress.h"
#include "kube/uuid.h"
#include "meta/reboot.h"
#include "view/output.h"

#define RESPONSE_MS 30000                          /* a standby operator takes over within this time */
#define HANDOVER_MS (2 * (int64_t)KC_WAIT_POLL_MS) /* for the client of an earlier reboot to read its result */
#define ATTEMPTS 20
#define NO_RESPONSE "the operator has not responded; check that it runs"

struct request {
    char id[CC_UUID_BYTES];
    struct cc_mono acknowledged; /* when it was written, or last found in the operator's record or status */
    struct cc_mono turn;         /* it is not written before this time */
    const char *answered;        /* the id in the set's status at the last check of the turn; NULL = no check */
    bool is_queued;              /* it waits for its turn, and is not on the set */
    bool may_be_written, is_completed, is_synced, is_suspended;
};

static bool is_in(const struct request *request, const struct cc_cocoonset *set, const char *annotation) {
    return cc_text_contains(cc_text_or(cc_strmap_text(&set->base.meta.annotations, annotation), ""), request->id);
}

/* A request that a tool has applied again stays on the set, and gets no second response. */
static bool has_pending_request(const struct cc_cocoonset *set) {
    const char *request = cc_strmap_text(&set->base.meta.annotations, CC_KEY_REBOOT_REQUEST);
    char *answered cc_cleanup(cc_free_p) = cc_xasprintf("\"%s\"", cc_text_or(set->reboot_status.id, "-"));

    return *request && !cc_text_contains(request, answered);
}

/* Sets request->is_queued. Fails if the operator does not respond to the request of another client either. */
static int check_turn(struct request *request, const struct cc_cocoonset *set, struct cc_arena *arena,
                      struct cc_err *err) {
    bool is_pending = has_pending_request(set) && !is_in(request, set, CC_KEY_REBOOT_REQUEST);
    bool is_under_way = cc_text_equal(set->reboot_status.phase, CC_REBOOT_REBOOTING);
    const char *name = set->base.meta.name;
    const char *answered = cc_text_or(set->reboot_status.id, "");
    bool has_missed_one = request->answered && !cc_text_equal(request->answered, answered); /* between two checks */
    struct cc_mono now = cc_now_mono();

    request->answered = cc_arena_strdup(arena, answered);
    if (is_under_way || !is_pending || !request->is_queued)
        request->acknowledged = now;
    if (is_under_way || is_pending || has_missed_one)
        request->turn = cc_mono_add_ms(now, HANDOVER_MS);
    request->is_queued = cc_mono_is_before(now, request->turn);
    if (cc_mono_diff_ms(now, request->acknowledged) > RESPONSE_MS)
        return cc_err_set(err, CC_INVALID, "cannot reboot CocoonSet %s: " NO_RESPONSE, name);
    return 0;
}

/* CONFLICT if the set has changed since that version. A NULL value removes the request. */
CC_YIELDS static int annotate(struct kc_app *app, const struct cc_cocoonset *set, const char *value, json_t **ret,
                              struct cc_err *err) {
    struct cc_kube_ref ref = kc_ref(app, &cc_cocoonset_resource, set->base.meta.name);
    json_t *patch cc_cleanup(cc_json_decref_p) =
        json_pack("{s:{s:s, s:{s:s?}}}", "metadata", "resourceVersion", set->base.meta.resource_version, "annotations",
                  CC_KEY_REBOOT_REQUEST, value);

    /* Ctrl-C waits for the response. Otherwise the write that cancels the request could arrive before this one. */
    CC_SHIELD_MS(KC_CALL_MS);
    return cc_kube_patch(&app->kube, &ref, CC_PATCH_MERGE, patch, ret, err);
}

CC_YIELDS static int try_write(struct kc_change *change, struct request *request, struct cc_err *err) {
    const struct kc_size_arguments *size = &change->app->arguments.size;
    const struct cc_cocoonset *set = NULL;
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    rc = check_turn(request, set, &change->app->arena, err);
    if (rc != 0 || request->is_queued) {
        cc_object_unref(&set->base);
        return rc;
    }
    json_t *fields cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:I, s:s*, s:s*, s:s*}", "id", request->id, "uid", set->base.meta.uid, "generation",
                  (json_int_t)set->base.meta.generation, "cpu", size->cpu, "memory",
                  kc_size_quantity(size->memory, &change->app->arena), "storage",
                  kc_size_quantity(size->storage, &change->app->arena));
    char *text cc_cleanup(cc_free_p) = cc_json_dump(fields);

    request->may_be_written = true;
    request->acknowledged = cc_now_mono();
    rc = annotate(change->app, set, text, &change->object, err);
    cc_object_unref(&set->base);
    return rc;
}

CC_YIELDS static int write_request(struct kc_change *change, struct cc_err *err) {
    struct request *request = *(struct request *const *)change->ctx;
    int rc = CC_CONFLICT;

    cc_uuid_random(change->app->loop, request->id);
    cc_json_decref_p(&change->object);
    for (int i = 0; i < ATTEMPTS && rc == CC_CONFLICT; i++) {
        *err = (struct cc_err){0};
        rc = try_write(change, request, err);
    }
    change->result = "rebooted";
    return rc;
}

static int follow(struct request *request, const struct cc_cocoonset *set, struct cc_err *err) {
    const struct cc_reboot_status *status = &set->reboot_status;
    const char *name = set->base.meta.name;
    bool is_ours = cc_text_equal(status->id, request->id);

    if (cc_object_is_deleting(&set->base.meta))
        return cc_err_set(err, CC_INVALID, "stopped waiting: CocoonSet %s is being deleted", name);
    /* A request waits for an earlier reboot to end. */
    if (is_ours || is_in(request, set, CC_KEY_REBOOT) ||
        (is_in(request, set, CC_KEY_REBOOT_REQUEST) && cc_text_equal(status->phase, CC_REBOOT_REBOOTING)))
        request->acknowledged = cc_now_mono();
    if (!request->is_completed && cc_mono_diff_ms(cc_now_mono(), request->acknowledged) > RESPONSE_MS)
        return cc_err_set(err, CC_INVALID, "cannot reboot CocoonSet %s: %s", name,
                          is_in(request, set, CC_KEY_REBOOT_REQUEST)
                              ? NO_RESPONSE
                              : "the result is unknown: another client has replaced the request");
    if (!is_ours || cc_text_equal(status->phase, CC_REBOOT_REBOOTING))
        return 0;
    if (!cc_text_equal(status->phase, CC_REBOOT_COMPLETED))
        return cc_err_set(err, CC_INVALID, "the reboot of CocoonSet %s %s: %s: %s", name,
                          cc_text_equal(status->phase, CC_REBOOT_REFUSED) ? "was refused, and nothing was changed"
                                                                          : "has failed",
                          status->reason, status->message);
    request->is_completed = true;
    request->is_synced = status->is_synced;
    return 0;
}

CC_YIELDS static int probe(void *ctx, struct kc_progress *ret, struct cc_err *err) {
    struct kc_change *change = (struct kc_change *)ctx;
    struct request *request = *(struct request *const *)change->ctx;
    const struct cc_cocoonset *set = NULL;

    if (request->is_queued) {
        snprintf(ret->text, sizeof ret->text, "%s: waiting for another client's reboot to end", change->name);
        return write_request(change, err);
    }
    int rc = kc_get_set(change->app, change->name, &set, err);

    if (rc != 0)
        return rc;
    bool is_ours = cc_text_equal(set->reboot_status.id, request->id);
    snprintf(ret->text, sizeof ret->text, "%s: %s", change->name,
             is_ours ? cc_text_or(set->reboot_status.message, set->reboot_status.phase) : "waiting for the operator");
    /* The spec has changed since the request was written, so the operator has done nothing. */
    bool is_outdated = is_ours && cc_text_equal(set->reboot_status.reason, "Outdated");
    request->answered = NULL; /* that status was its own */
    rc = is_outdated ? write_request(change, err) : follow(request, set, err);
    if (request->is_completed)
        change->outcome = "The guest has been rebooted, and the set is not ready yet.";
    /* The set would not become ready. */
    ret->is_done = request->is_suspended = request->is_completed && set->suspend;
    if (rc == 0 && request->is_completed && !ret->is_done)
        rc = kc_set_has_settled(change->app, set, &ret->is_done, err);
    if (rc == 0 && is_ours && !ret->is_done)
        kc_progress_add_transfers(change->app, change->name, ret);
    cc_object_unref(&set->base);
    return rc;
}

/* A request that stayed on the set would reboot the guest whenever an operator finds it. */
CC_YIELDS static void cancel(struct kc_app *app, const struct request *request) {
    const char *name = app->arguments.names[0];
    struct cc_err why = {0};
    int rc = CC_CONFLICT;

    CC_SHIELD_MS(KC_CALL_MS);
    for (int i = 0; i < ATTEMPTS && rc == CC_CONFLICT; i++) {
        const struct cc_cocoonset *set = NULL;

        why = (struct cc_err){0};
        rc = kc_get_set(app, name, &set, &why);
        if (rc != 0)
            break;
        bool is_ours = cc_text_equal(set->reboot_status.id, request->id);
        if (is_in(request, set, CC_KEY_REBOOT_REQUEST)) {
            rc = annotate(app, set, NULL, NULL, &why);
            if (rc == 0 && !is_ours)
                fputs("The request is cancelled, and nothing was changed.\n", app->progress);
        } else if (is_ours ? cc_text_equal(set->reboot_status.phase, CC_REBOOT_REBOOTING)
                           : is_in(request, set, CC_KEY_REBOOT)) {
            fputs("The reboot has begun, and continues. It cannot be undone.\n", app->progress);
        }
        cc_object_unref(&set->base);
    }
    if (rc != 0 && rc != CC_NOT_FOUND)
        fprintf(app->progress,
                "%s\nThe guest may still be rebooted; run `kubectl annotate -n %s cocoonset %s " CC_KEY_REBOOT_REQUEST
                "-`\n",
                kc_error_text(&why, &app->arena), app->namespace, name);
}

int kc_reboot(struct kc_app *app, struct cc_err *err) {
    struct request request = {0}, *shared = &request;
    const struct kc_change_kind kind = {.resource = &cc_cocoonset_resource,
                                        .type = KC_SET_TYPE,
                                        .write = write_request,
                                        .probe = probe,
                                        .ctx = &shared};

    int rc = kc_apply(app, &kind, app->arguments.names, 1, err);

    if (rc != 0 && request.may_be_written)
        cancel(app, &request);
    if (rc != 0 && request.is_queued)
        fputs("No request is pending, and nothing was changed.\n", app->progress);
    if (request.is_suspended)
        fputs("warning: another client has suspended the set, so its guest is not ready\n", app->progress);
    if (request.is_completed && !request.is_synced)
        fputs(
            "warning: the guest's files were not synced, and it has booted as after a power cut; its latest writes may "
            "be missing\n",
            app->progress);
    return rc;
}
