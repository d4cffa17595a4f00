#include "provider/recovery/lost_removal.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/name_owner.h"
#include "provider/host/set_aside.h"
#include "provider/host/vms.h"
#include "provider/recovery/lost_upload.h"
#include "provider/state/backoff.h"
#include "provider/state/names.h"

/* Event LostVMDiscarded (Normal, virtual Node): A VM without a pod was removed unsaved, at an administrator's
 * request. */
#define EVENT_DISCARDED "LostVMDiscarded"
/* Event LostVMNotSaved (Warning, virtual Node): The save or removal of a VM without a pod has failed, and is
 * retried. */
#define EVENT_NOT_SAVED "LostVMNotSaved"
#define ERROR_BYTES 400

/* A later VM of the name must find no snapshot of this one, except the copy that a deferred read-back still needs. */
CC_YIELDS static int remove_from_host(struct vk_provider *provider, const char *id, const char *name,
                                      struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    int rc = vk_remove_and_verify(provider, id, err);
    const struct vk_vm *vm = vk_named_get(provider, name);

    /* After a rollback, an earlier release may have given the name to another guest. */
    if (rc != 0 || (vm && !cc_text_equal(vm->id, id)) || vk_name_holder(provider, name))
        return rc;
    if (vm) {
        vk_leases_release(provider, vk_vm_ref(vm));
        vk_vm_unref(vm);
    }
    rc = vk_snapshot_remove(provider, vk_set_aside_snapshot(name, &arena), err);
    if (rc != 0)
        return rc;
    return vk_snapshot_is_needed(provider, name) ? vk_baseline_remove(provider, name, err)
                                                 : vk_local_snapshots_remove(provider, name, err);
}

/* A pod that waits for the name would otherwise sit out its backoff. */
static void retry_pod(const struct vk_provider *provider, const struct cc_lost_vm *lost) {
    char *key cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", lost->namespace, lost->pod);

    if (*lost->pod && provider->on_delete_due)
        provider->on_delete_due(provider->delete_due_ctx, key);
}

CC_YIELDS static int attempt(struct vk_provider *provider, const char *id, struct cc_err *err) {
    json_t *record cc_cleanup(cc_json_decref_p) = json_incref(json_object_get(provider->owners->lost, id));
    struct cc_lost_vm lost = cc_lost_vm_decode(record);
    bool is_kept = lost.state == CC_LOST_SAVING;

    /* A discard needs no journal, so it also works on a full disk. */
    if (is_kept && (vk_owners_store(provider, err) != 0 || vk_lost_upload(provider, id, &lost, err) != 0))
        return err->code;
    if (remove_from_host(provider, id, lost.vm_name, err) != 0)
        return err->code;
    vk_named_drop(provider, lost.vm_name, id);
    lost.state = CC_LOST_SAVED;
    lost.error = "";
    if (!is_kept)
        vk_set_aside_report(provider, CC_EVENT_NORMAL, EVENT_DISCARDED, id,
                            "was removed with its files, as " CC_KEY_DISCARD_VMS " asks");
    /* Without a registry, only a VM that has vanished comes this far. */
    if (is_kept && vk_registry(provider))
        vk_lost_put(provider, id, &lost);
    else
        vk_lost_drop(provider, id);
    retry_pod(provider, &lost);
    return 0;
}

static void report_failure(struct vk_provider *provider, const char *id, const struct cc_err *err) {
    struct cc_lost_vm lost = vk_lost_get(provider, id);
    char *cause cc_cleanup(cc_free_p) = cc_utf8_publishable(cc_text_or(err->msg, "unknown error"), ERROR_BYTES);
    char *text cc_cleanup(cc_free_p) =
        cc_xasprintf("stays on the host: %s. This is retried; to give up its files, run `kubectl annotate --overwrite "
                     "node %s " CC_KEY_DISCARD_VMS "=%s`",
                     cause, provider->options.node_name, id);

    lost.error = cause;
    vk_lost_put(provider, id, &lost);
    vk_set_aside_report(provider, CC_EVENT_WARNING, EVENT_NOT_SAVED, id, text);
}

/* The id of the VM that a pod waits for, else of the one that has been due longest; NULL = none. The caller frees it.
 */
static char *choose(const struct vk_provider *provider, const json_t *retries) {
    const char *id, *chosen = NULL;
    int64_t first_ns = INT64_MAX;
    json_t *record;

    json_object_foreach (provider->owners->lost, id, record) {
        struct cc_lost_vm lost = cc_lost_vm_decode(record);
        int64_t due_ns = *lost.error ? cc_json_int(json_object_get(retries, id), "due", 0) : 0;

        if ((lost.state != CC_LOST_SAVING && lost.state != CC_LOST_DISCARDING) || due_ns > cc_now_mono().ns)
            continue;
        if (cc_text_equal(id, provider->owners->awaited))
            due_ns = -1;
        if (due_ns < first_ns) {
            first_ns = due_ns;
            chosen = id;
        }
    }
    return chosen && !provider->is_quiet ? cc_xstrdup(chosen) : NULL;
}

void vk_lost_removal_loop(void *argument) {
    struct vk_provider *provider = argument;
    json_t *retries cc_cleanup(cc_json_decref_p) = json_object(); /* by VM id */

    while (!cc_fiber_is_canceled()) {
        char *id cc_cleanup(cc_free_p) = choose(provider, retries);
        struct cc_err err = {0};

        if (!id) {
            CC_DEADLINE_MS(VK_RETRY_FIRST_MS);

            cc_event_clear(&provider->owners->removal_is_due);
            cc_ignore(cc_event_wait(&provider->owners->removal_is_due, NULL), "a retry may be due after a timeout");
        } else if (attempt(provider, id, &err) == 0) {
            json_object_del(retries, id);
        } else if (!cc_fiber_is_canceled()) {
            json_int_t delay_ms = vk_backoff_ms(cc_json_int(json_object_get(retries, id), "delay", 0),
                                                VK_RETRY_FIRST_MS, VK_RETRY_LONGEST_MS);
            json_int_t due = cc_mono_add_ms(cc_now_mono(), delay_ms).ns;

            cc_json_set_new(retries, id, json_pack("{s:I, s:I}", "delay", delay_ms, "due", due));
            report_failure(provider, id, &err);
        }
    }
}
