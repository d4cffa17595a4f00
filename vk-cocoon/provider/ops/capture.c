#include "provider/ops/capture.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "kube/patch.h"
#include "meta/deferred_check.h"
#include "meta/disk_pressure.h"
#include "meta/local_capture.h"
#include "meta/pod_origin.h"
#include "meta/snapshot_owner.h"
#include "obs/log.h"
#include "oci/late_write.h"
#include "oci/reference.h"
#include "provider/host/fork_captures.h"
#include "provider/host/open_addresses.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/space.h"
#include "provider/host/vms.h"
#include "provider/monitor/guest_clock.h"
#include "provider/monitor/periodic_copies.h"
#include "provider/ops/environment.h"
#include "provider/ops/fork_capture.h"
#include "provider/ops/inherit_base.h"
#include "provider/ops/live_pod.h"
#include "provider/ops/push_base.h"
#include "provider/ops/push_image.h"
#include "provider/ops/push_key.h"
#include "provider/ops/save_time.h"
#include "provider/ops/trim.h"
#include "provider/publish/events.h"
#include "provider/publish/patch.h"
#include "provider/state/backoff.h"
#include "provider/state/guest_facts.h"
#include "provider/state/transition.h"
#include "runtime/resources.h"
#include "runtime/resumable.h"

#define TURN_RECHECK_MS 2000
#define DONE_RECHECK_MS 60000 /* a request that is still there then may mean that the registry has lost the tag */
#define REMOVE_MS 10000       /* what is left then goes with the next collection of local snapshots */
#define READ_MS 10000
#define RESULT_BYTES 1024

/* --- requests ----------------------------------------------------------------------------------------------------- */

static bool is_checkpoint(const char *tag) {
    return cc_text_starts_with(tag, CC_TAG_CHECKPOINT_PREFIX);
}

/* A request for a local capture goes by its own name here, which is the tag after a prefix. */
static bool is_local(const char *tag) {
    return cc_text_starts_with(tag, CC_LOCAL_REQUEST_PREFIX CC_TAG_SNAPSHOT_PREFIX);
}

static enum vk_capture_line line_of(const char *tag) {
    return is_local(tag) ? VK_LINE_LOCAL : is_checkpoint(tag) ? VK_LINE_CHECKPOINT : VK_LINE_NAMED;
}

static const char *registry_tag(const char *tag) {
    return is_local(tag) ? tag + strlen(CC_LOCAL_REQUEST_PREFIX) : tag;
}

/* The name of the CocoonSnapshot; NULL unless that value of a local request is for the pod's present VM. */
static const char *object_of(const struct vk_entry *entry, const char *value) {
    size_t length = strlen(entry->vm->id);

    return cc_text_starts_with(value, entry->vm->id) && value[length] == ' ' ? value + length + 1 : NULL;
}

/* NULL unless the annotation is a request for the pod's present VM. */
static const char *tag_of(const struct vk_entry *entry, const struct cc_pair *annotation) {
    if (!entry->vm || !cc_text_starts_with(annotation->key, CC_KEY_CAPTURE_PREFIX))
        return NULL;
    const char *tag = annotation->key + strlen(CC_KEY_CAPTURE_PREFIX);

    if (is_local(tag))
        return cc_tag_is_valid(tag) && object_of(entry, annotation->value) ? tag : NULL;
    if (!cc_text_equal(annotation->value, entry->vm->id))
        return NULL;
    return cc_tag_is_valid(tag) && (is_checkpoint(tag) || cc_text_starts_with(tag, CC_TAG_SNAPSHOT_PREFIX)) ? tag
                                                                                                            : NULL;
}

/* tag NULL = any. */
static bool is_requested(const struct vk_entry *entry, const struct cc_pod *pod, const char *tag) {
    const struct cc_strmap *annotations = &pod->base.meta.annotations;

    if (entry->has_left || cc_object_is_deleting(&pod->base.meta) || cc_pod_is_hibernating(pod))
        return false;
    for (size_t i = 0; i < annotations->count; i++) {
        const char *found = tag_of(entry, &annotations->items[i]);

        if (found && (!tag || cc_text_equal(found, tag)))
            return true;
    }
    return false;
}

void vk_capture_notice(struct vk_entry *entry, enum vk_pod_event event) {
    bool has_request = entry->pod && vk_registry(entry->provider) && is_requested(entry, entry->pod, NULL);

    if (!vk_entry_wants_hibernate(entry)) {
        entry->capture.pre_copy_ends = (struct cc_mono){0};
        entry->capture.is_drafted = false;
    }
    if (entry->vm && event == VK_ON_ADOPT)
        entry->capture.pause = VK_PAUSE_UNKNOWN;
    /* Also for a pod that is hibernating: that can be cancelled. */
    for (size_t i = 0; event == VK_ON_ADOPT && entry->pod && i < entry->pod->base.meta.annotations.count; i++)
        if (cc_text_starts_with(entry->pod->base.meta.annotations.items[i].key, CC_KEY_CAPTURE_PREFIX) &&
            !cc_text_starts_with(entry->pod->base.meta.annotations.items[i].key, CC_KEY_LOCAL_CAPTURE_PREFIX))
            entry->capture.not_before = cc_mono_add_ms(cc_now_mono(), entry->provider->options.late_write_ms);
    if (has_request)
        vk_inbox_post(entry, VK_ON_CAPTURE);
    else
        entry->capture.waiting_since = (struct cc_mono){0};
}

bool vk_capture_is_pending(const struct vk_entry *entry) {
    const struct cc_strmap *annotations = &vk_entry_newest(entry, entry->pod)->base.meta.annotations;

    for (size_t i = 0; i < annotations->count; i++) {
        const char *tag = tag_of(entry, &annotations->items[i]);

        if (tag && cc_json_int(entry->capture.next_tries, tag, 0) == 0)
            return true;
    }
    return false;
}

void vk_capture_end_if_unwanted(struct vk_entry *entry) {
    if (entry->capture.tag && !is_requested(entry, vk_entry_newest(entry, entry->pod), entry->capture.tag))
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
}

/* The request that is due, of the first line that has one; in the arena. Otherwise NULL, and the timer is set.
 * Forgets the tags that are no longer requested. */
static const char *choose(struct vk_op *op) {
    struct vk_entry *entry = op->entry;
    const struct cc_strmap *annotations = &op->pod->base.meta.annotations;
    json_t *known cc_cleanup(cc_json_decref_p) = cc_take(entry->capture.next_tries);
    int64_t now_ns = cc_now_mono().ns, next_ns = INT64_MAX;
    const char *chosen = NULL;

    entry->capture.next_tries = json_object();
    for (size_t i = 0; i < annotations->count; i++) {
        const char *tag = tag_of(entry, &annotations->items[i]);
        int64_t due_ns = tag ? cc_json_int(known, tag, 0) : 0;

        if (!tag || !is_requested(entry, vk_entry_newest(entry, op->pod), tag))
            continue;
        cc_json_set_int(entry->capture.next_tries, tag, due_ns);
        if (due_ns <= now_ns && (!chosen || line_of(tag) < line_of(chosen)))
            chosen = tag;
        next_ns = due_ns < next_ns ? due_ns : next_ns;
    }
    /* A hibernate that is cancelled before the worker has heard of it causes no update. */
    if (is_requested(entry, op->pod, NULL) && cc_pod_is_hibernating(vk_entry_newest(entry, op->pod)))
        next_ns = now_ns + TURN_RECHECK_MS * CC_NS_PER_MS;
    if (!chosen && next_ns != INT64_MAX)
        vk_timer_set(entry, VK_ON_CAPTURE, (next_ns - now_ns) / CC_NS_PER_MS + 1);
    return chosen;
}

/* --- turns -------------------------------------------------------------------------------------------------------- */

static bool is_waiting(const struct vk_entry *entry) {
    return entry->capture.waiting_since.ns != 0 && vk_inbox_expects(entry, VK_ON_CAPTURE) &&
           entry->inbox.action == VK_ACTION_NONE;
}

/* The pod that captures now, else the one that has waited longest; NULL when there is none. */
static struct vk_entry *first_in_line(const struct vk_provider *provider, enum vk_capture_line line) {
    struct vk_entry *first = NULL;

    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->capture.line != line)
            continue;
        if (entry->capture.tag)
            return entry;
        if (is_waiting(entry) &&
            (!first || cc_mono_is_before(entry->capture.waiting_since, first->capture.waiting_since)))
            first = entry;
    }
    return first;
}

/* The pods that wait in the namespace of `served` move to the end of the line, in their order. */
static void end_turn(const struct vk_entry *served) {
    const struct cc_mono end = {cc_now_mono().ns - HASH_COUNT(served->provider->entries)};

    for (int64_t place = 0;; place++) {
        struct vk_capture *first = NULL;

        for (struct vk_entry *entry = served->provider->entries; entry; entry = entry->hh.next) {
            struct vk_capture *other = &entry->capture;

            if (other->waiting_since.ns != 0 && other->line == served->capture.line &&
                cc_text_equal(entry->namespace, served->namespace) &&
                cc_mono_is_before(other->waiting_since, first ? first->waiting_since : end))
                first = other;
        }
        if (!first)
            return;
        first->waiting_since.ns = end.ns + place;
    }
}

static bool gives_way(const struct vk_op *op) {
    return op->entry->capture.line == VK_LINE_CHECKPOINT &&
           (op->provider->push_queue || vk_snapshots_is_pushing(op->provider->options.snapshots));
}

static bool has_turn(const struct vk_op *op) {
    const struct vk_capture *own = &op->entry->capture;
    const struct vk_entry *first = first_in_line(op->provider, own->line);

    if (op->provider->is_quiet || gives_way(op))
        return false;
    return !first || (!first->capture.tag && !cc_mono_is_before(first->capture.waiting_since, own->waiting_since));
}

/* --- one capture -------------------------------------------------------------------------------------------------- */

static int confirm_request(void *ctx, struct cc_err *err) {
    struct vk_op *op = ctx;
    const struct cc_pod *live = NULL;
    int rc = vk_pod_read(op, &live, err);

    if (rc == 0 && !is_requested(op->entry, live, op->entry->capture.tag))
        rc = cc_err_set(err, CC_CONFLICT, "the request was withdrawn");
    /* From the API server: an epoch that only this process knows could be given to a later hibernate. */
    if (rc == 0 && op->position.stage == CC_STAGE_NONE)
        op->position = cc_position_of_pod(live, CC_STAGE_RUNNING);
    cc_pod_unref(live);
    return rc;
}

/* This upload may have brought the blob that the tag lacked, and the operator then records that manifest. */
CC_YIELDS static int refuse_if_complete(struct vk_op *op, struct cc_err *err) {
    int rc = cc_snapshot_check_blobs(vk_registry(op->provider), op->spec.vm_name, op->entry->capture.tag, err);

    if (rc == 0)
        return cc_err_set(err, CC_CONFLICT, "an earlier capture has become complete");
    return rc == CC_NOT_FOUND || rc == CC_PROTOCOL ? 0 : rc;
}

/* An interrupted write of the manifest could still arrive after the operator has deleted the tag. */
static int before_manifest(void *ctx, struct cc_err *err) {
    struct vk_op *op = ctx;

    if (op->may_be_published && refuse_if_complete(op, err) != 0)
        return err->code;
    vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    int rc = confirm_request(op, err);

    op->may_be_published |= rc == 0;
    return rc;
}

static int allow_interrupts(struct vk_op *op, struct cc_err *err) {
    vk_interrupts_allow(op->entry, VK_INTERRUPT_SETUP);
    vk_capture_end_if_unwanted(op->entry);
    if (gives_way(op))
        vk_inbox_interrupt(op->entry, VK_INTERRUPT_SETUP);
    return cc_fiber_is_canceled() ? cc_err_set(err, CC_CANCELED, "the capture was interrupted") : 0;
}

static bool is_for_fork(struct vk_op *op, const char *tag) {
    return cc_flag_is_set(&vk_entry_newest(op->entry, op->pod)->base.meta.annotations,
                          cc_arena_printf(&op->arena, CC_KEY_FORK_CAPTURE_PREFIX "%s", tag));
}

/* A push that is bound to fail is no reason to pause the guest. */
int vk_capture_prepare(struct vk_op *op, struct cc_err *err) {
    const char *tag = op->entry->capture.tag;
    enum vk_space_save kind = tag && is_for_fork(op, tag) ? VK_SPACE_FORK_CAPTURE : VK_SPACE_CAPTURE;
    int rc = vk_space_check_spool(op->provider, vk_spool_bytes_of(op->pod, op->entry->vm), err);

    if (rc == 0)
        rc = vk_space_admit_save(op->provider, op->entry->vm, kind, &op->space, err);
    if (rc == 0)
        rc = vk_push_check_key(op, err);
    if (rc != 0)
        return rc;
    vk_push_base_prepare(op);
    vk_trim_guest(op->entry);
    return 0;
}

/* Only a periodic copy is interrupted here, because nobody needs its snapshot. */
static int save(struct vk_op *op, const char *name, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;

    if (op->event != VK_ON_COPY)
        vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    /* A save that reports success and did nothing would let the leftover of an earlier one be pushed. */
    int rc = vk_snapshot_inspect(op->provider, name, &record, err);
    struct cc_mono start = cc_now_mono();
    const char *description = cc_arena_printf(&op->arena, VK_CAPTURE_DESCRIPTION "%s", vk_environment_mark(op->entry));
    /* After a pre-copy the guest runs on the saved files, so that its hibernate has to save only the later changes. */
    bool shares = op->cached || op->fork_capture || op->entry->capture.is_pre_copying;

    op->saved = cc_now_wall();
    if (rc == 0 && shares && op->space.allows_base)
        rc = runtime->ops->snapshot_save_for_forks(runtime->ctx, name, op->vm_id, description, err);
    else if (rc == 0)
        rc = runtime->ops->snapshot_save(runtime->ctx, name, op->vm_id, description, err);
    if (rc != 0)
        return cc_err_wrap(err, "snapshot vm %s", op->spec.vm_name);
    vk_observe_since(op->provider->metrics.capture_pause_seconds, start, NULL);
    vk_addresses_save(op->provider, op->spec.vm_name, name, start);
    const char *leftover = cc_arena_strdup(&op->arena, record ? record->id : "");

    vk_snapshot_record_free(cc_take(record));
    rc = *leftover ? vk_snapshot_inspect(op->provider, name, &record, err) : 0;
    if (record && cc_text_equal(record->id, leftover))
        return cc_err_set(err, CC_PROTOCOL, "cocoon snapshot save reported success and did not replace %s", name);
    return rc;
}

const char *vk_capture_name(struct vk_op *op) {
    if (op->fork_capture)
        return op->fork_capture->name;
    return op->cached ? op->cached->name : cc_arena_printf(&op->arena, "%s" CC_CAPTURE_SUFFIX, op->spec.vm_name);
}

int vk_capture_save(struct vk_op *op, struct cc_err *err) {
    enum vk_pause before = op->entry->capture.pause;

    op->entry->capture.pause = VK_PAUSE_SAVING;
    op->entry->activity.skips_cpu = true;
    int rc = save(op, vk_capture_name(op), err);

    /* The runtime ends that save early unless it has stopped the guest. */
    if (rc == CC_CANCELED && op->event == VK_ON_COPY) {
        const struct vk_runtime *runtime = &op->provider->options.runtime;

        vk_interrupts_end(op->entry);
        cc_ignore(runtime->ops->await_save(runtime->ctx, op->vm_id, &(struct cc_err){0}), "the next save waits too");
    }
    vk_space_note_saved(&op->space);
    op->entry->capture.pause = before;
    vk_guest_clock_correct(op->entry);
    return rc;
}

void vk_capture_describe(struct vk_op *op, const char *name, const char *tag, struct cc_strmap *annotations) {
    struct cc_snapshot_owner owner;

    cc_snapshot_owner_of_pod(op->pod, &owner);
    cc_snapshot_owner_apply(&owner, annotations, &op->arena);
    cc_pod_origin_apply(op->pod, annotations, &op->arena);
    vk_guest_facts_export(op->entry, annotations, &op->arena);
    if (tag)
        cc_strmap_set(annotations, &op->arena, CC_ANNOTATION_KEPT_AS, tag);
    cc_position_apply(&op->position, annotations, &op->arena);
    vk_save_time_annotate(op, name, annotations);
}

static int push(struct vk_op *op, const char *name, const char *tag, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    const struct cc_push_fence fence = {before_manifest, op};
    const struct vk_push_target target = {name,       op->spec.vm_name,     tag,  op->spec.image, &fence, &annotations,
                                          op->pushed, op->entry->namespace, NULL, false};

    vk_capture_describe(op, name, tag, &annotations);
    if (vk_push_confirm_image(op, name, &annotations, err) != 0)
        return err->code;
    return vk_push_is_incremental(op) ? vk_push_incremental(op, &target, err)
                                      : vk_snapshots_push(op->provider->options.snapshots, &target, err);
}

void vk_capture_remove(struct vk_op *op) {
    const char *name = vk_capture_name(op);
    struct cc_err err = {0};
    CC_SHIELD_MS(REMOVE_MS);

    if (vk_snapshot_remove(op->provider, name, &err) != 0)
        cc_log_warn("local snapshot not removed", CC_KV("snapshot", name), CC_KV("error", err.msg));
}

/* `vm start` of a running VM ends a pause. */
int vk_capture_end_pause(struct vk_op *op, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_guest guest cc_cleanup(vk_guest_done) = {0};
    int rc = vk_guest_inspect(op->provider, op->spec.vm_name, op->vm_id, &guest, err);

    if (rc == 0 && guest.is_running)
        rc = runtime->ops->start(runtime->ctx, op->vm_id, err);
    op->entry->capture.pause = rc == 0 ? VK_PAUSE_NONE : VK_PAUSE_UNKNOWN;
    if (rc == 0 && guest.is_running)
        vk_guest_clock_correct(op->entry);
    return rc;
}

/* Without this, the first fork imports the snapshot again. */
static void keep_for_forks(struct vk_op *op, const char *tag) {
    struct cc_base_tag pushed cc_cleanup(cc_base_tag_done) = {0};
    char content[CC_DIGEST_BYTES];
    CC_DEADLINE_MS(READ_MS);

    if (cc_base_tag_read(vk_registry(op->provider), op->spec.vm_name, op->pushed, &pushed, &(struct cc_err){0}) != 0 ||
        !pushed.manifest || !vk_cache_content_of(op->entry->namespace, pushed.manifest, content))
        return;
    vk_cache_describe(op->cached, content, op->spec.vm_name, tag, cc_manifest_key(pushed.manifest));
    op->cached->is_complete = true;
    if (is_for_fork(op, tag))
        vk_cache_keep_for_forks(op->cached, VK_CACHE_FIRST_FORK_MS);
}

/* *ret_is_new false: the tag was complete already. */
static int capture(struct vk_op *op, const char *tag, bool *ret_is_new, struct cc_err *err) {
    if (allow_interrupts(op, err) != 0)
        return err->code;
    int rc = cc_snapshot_check_blobs(vk_registry(op->provider), op->spec.vm_name, tag, err);
    *ret_is_new = rc != 0;
    if (rc != CC_NOT_FOUND && rc != CC_PROTOCOL)
        return rc;
    op->may_be_published = rc == CC_PROTOCOL;
    if (!is_checkpoint(tag))
        op->cached = vk_cache_reserve(
            op->provider, cc_arena_printf(&op->arena, "%s/%s:%s", op->entry->namespace, op->spec.vm_name, tag));
    rc = vk_vm_check_resumable(op->entry->vm, err);
    if (rc == 0)
        rc = vk_capture_prepare(op, err);
    if (rc == 0)
        rc = confirm_request(op, err);
    if (rc != 0)
        return rc;
    rc = vk_capture_save(op, err);
    if (rc == 0)
        rc = allow_interrupts(op, err);
    if (rc == 0)
        rc = push(op, vk_capture_name(op), tag, err);
    vk_interrupts_allow(op->entry, VK_INTERRUPT_NEVER);
    if (!op->cached)
        vk_capture_remove(op);
    else if (rc == 0)
        keep_for_forks(op, tag);
    return rc;
}

/* *ret_is_new false: the node had it already, or its CocoonSnapshot needs none. */
static int capture_locally(struct vk_op *op, const char *tag, bool *ret_is_new, struct cc_err *err) {
    const char *request = cc_pod_annotation(op->pod, cc_arena_printf(&op->arena, CC_KEY_CAPTURE_PREFIX "%s", tag));
    const char *object = object_of(op->entry, request);
    struct cc_strmap annotations = {0};
    int rc = allow_interrupts(op, err);

    if (rc == 0)
        rc = vk_fork_capture_prepare(op, object, registry_tag(tag), err);
    *ret_is_new = op->fork_capture != NULL;
    if (!op->fork_capture)
        return rc;
    struct cc_fiber *reader = rc == 0 ? vk_heritage_start_read(op) : NULL;

    if (rc == 0)
        rc = confirm_request(op, err);
    if (rc == 0)
        rc = vk_capture_save(op, err);
    if (rc != 0)
        cc_fiber_cancel(reader);
    cc_fiber_join(reader);
    if (rc == 0)
        vk_capture_describe(op, vk_capture_name(op), registry_tag(tag), &annotations);
    return vk_fork_capture_finish(op, rc, &annotations, err);
}

/* --- its result --------------------------------------------------------------------------------------------------- */

static int write_result(struct vk_entry *entry, const void *text, struct cc_err *err) {
    json_t *patch cc_cleanup(cc_json_decref_p) = cc_patch_annotations(entry->pod->base.meta.uid);

    cc_patch_annotation(patch, CC_KEY_CAPTURE_RESULT, text);
    return vk_patch_pod(entry, NULL, patch, NULL, err);
}

static void publish(struct vk_entry *entry, const char *whole) {
    char *text cc_cleanup(cc_free_p) = cc_utf8_publishable(whole, RESULT_BYTES);

    if (!cc_text_equal(text, vk_entry_annotation(entry, CC_KEY_CAPTURE_RESULT)) &&
        vk_publish(entry, "result of a capture", 1, write_result, text) == 0)
        vk_entry_annotate(entry, CC_KEY_CAPTURE_RESULT, text);
}

/* Returns the milliseconds until the tag is looked at again. */
static int64_t conclude(struct vk_op *op, const char *tag, const struct cc_err *failure) {
    struct vk_capture *state = &op->entry->capture;

    if (failure->code == 0) {
        state->delay_ms = 0;
        publish(op->entry, tag);
        return DONE_RECHECK_MS;
    }
    cc_log_warn("capture failed", CC_KV("pod", op->entry->key), CC_KV("tag", tag), CC_KV("error", failure->msg));
    /* Event CaptureFailed (Warning, Pod): A running guest could not be saved or pushed for a CocoonSnapshot or a
     * periodic copy. It keeps running, and the capture is retried. */
    vk_event_warn(op->provider, op->pod, "CaptureFailed", "%s: %s", tag, failure->msg);
    publish(op->entry, cc_arena_printf(&op->arena, "%s %s%s", tag,
                                       vk_space_is_refusal(failure) ? CC_CAPTURE_LACKS_SPACE : "", failure->msg));
    state->delay_ms = vk_backoff_ms(state->delay_ms, VK_RETRY_FIRST_MS, VK_RETRY_LONGEST_MS);
    return state->delay_ms;
}

static void run(struct vk_op *op, const char *tag) {
    struct vk_capture *state = &op->entry->capture;
    struct cc_err failure = {0};
    bool is_new = false;

    state->tag = tag;
    failure.code = is_local(tag) ? capture_locally(op, tag, &is_new, &failure) : capture(op, tag, &is_new, &failure);
    bool is_cut_short = failure.code != 0 && (cc_fiber_is_canceled() || failure.code == CC_CONFLICT);
    const char *result = is_cut_short ? "interrupted" : failure.code != 0 ? "failed" : "ok";

    vk_interrupts_end(op->entry);
    vk_cache_release(op->provider, cc_take(op->cached));
    state->tag = NULL;
    if (is_new)
        vk_count2(op->provider->metrics.captures, is_checkpoint(tag) ? "checkpoint" : "snapshot", result);
    if (is_new && failure.code == 0 && is_checkpoint(tag))
        vk_copies_note_state(op->entry, op->saved);
    end_turn(op->entry);
    struct vk_entry *next = first_in_line(op->provider, state->line);

    if (next)
        vk_inbox_post(next, VK_ON_CAPTURE);
    int64_t delay_ms = is_cut_short ? TURN_RECHECK_MS : conclude(op, registry_tag(tag), &failure);

    /* That manifest would replace the one of the next attempt, whose digest the CocoonSnapshot records. */
    if (failure.code != 0 && op->may_be_published && cc_write_may_arrive_late(&failure))
        state->not_before = cc_mono_add_ms(cc_now_mono(), op->provider->options.late_write_ms);
    cc_json_set_int(state->next_tries, tag, cc_mono_add_ms(cc_now_mono(), delay_ms).ns);
}

int vk_op_capture(struct vk_op *op, struct cc_err *err CC_UNUSED) {
    struct vk_capture *state = &op->entry->capture;
    const char *tag = choose(op);

    if (!tag) {
        state->waiting_since = (struct cc_mono){0};
        return 0;
    }
    if (state->pause == VK_PAUSE_UNKNOWN)
        cc_ignore(vk_capture_end_pause(op, &(struct cc_err){0}), "the next capture tries again");
    if (!is_local(tag) && cc_mono_is_before(cc_now_mono(), state->not_before)) {
        vk_timer_set(op->entry, VK_ON_CAPTURE, cc_mono_diff_ms(state->not_before, cc_now_mono()) + 1);
        return 0;
    }
    state->line = line_of(tag);
    if (state->waiting_since.ns == 0)
        state->waiting_since = cc_now_mono();
    if (!has_turn(op)) {
        vk_timer_set(op->entry, VK_ON_CAPTURE, TURN_RECHECK_MS);
        return 0;
    }
    state->waiting_since = (struct cc_mono){0};
    run(op, tag);
    vk_inbox_post(op->entry, VK_ON_CAPTURE);
    return 0;
}
