#include "provider/ops/bring_up.h"

#include <inttypes.h>

#include "base/alloc.h"
#include "base/text.h"
#include "meta/guest_size.h"
#include "meta/keys.h"
#include "meta/runtime.h"
#include "obs/log.h"
#include "oci/reference.h"
#include "provider/guest/guest.h"
#include "provider/host/launch.h"
#include "provider/host/local_snapshots.h"
#include "provider/host/open_addresses.h"
#include "provider/host/pending_checks.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/space_pauses.h"
#include "provider/host/stale_creates.h"
#include "provider/host/vm_owners.h"
#include "provider/host/vms.h"
#include "provider/host/wake_source.h"
#include "provider/monitor/guest_clock.h"
#include "provider/monitor/probe.h"
#include "provider/ops/clone_source.h"
#include "provider/ops/disk_boot.h"
#include "provider/ops/environment.h"
#include "provider/ops/fork_capture.h"
#include "provider/ops/mounts.h"
#include "provider/ops/platform.h"
#include "provider/ops/push_base.h"
#include "provider/ops/ready.h"
#include "provider/ops/reboot.h"
#include "provider/ops/tag.h"
#include "provider/publish/endpoint.h"
#include "provider/publish/events.h"
#include "provider/publish/refresh.h"
#include "provider/state/guest_facts.h"
#include "provider/state/names.h"
#include "provider/state/transition.h"
#include "runtime/resources.h"
#include "provider/host/memory_rule.h"
#include "provider/host/name_owner.h"
#include "provider/ops/source_access.h"
#include "provider/ops/commit.h"
#include "provider/publish/loss.h"
#include "meta/state_loss.h"
#include "snapshots/disks.h"

#define MIB (INT64_C(1) << 20)
#define DEFAULT_MEMORY_BYTES (1024 * MIB) /* the default of `vm run` */

/* One that went down meanwhile is started, as an adoption does; its name is taken, so that no second try could make
 * another. Not for a restore: it may be what a remove left over, and the snapshot is the guest. */
static int start_suspect(struct vk_entry *entry, const char *name, const char *id, const struct vk_vm **ret,
                         struct cc_err *err) {
    const struct vk_runtime *runtime = &entry->provider->options.runtime;
    int rc = vk_guest_start(entry, name, id, err);

    if (rc == 0)
        rc = runtime->ops->inspect(runtime->ctx, name, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "start vm %s of an earlier attempt", name);
}

/* Nobody else can have taken the name while the try was at work. Records of other writers may be cut to seconds. */
static bool was_made_by_try(const struct vk_vm *vm, const struct vk_named *named) {
    return cc_wall_is_set(vm->created) && vm->created.ns / CC_NS_PER_S >= named->tried.ns / CC_NS_PER_S;
}

/* Of a restore: the guest is its snapshot, and a VM that went down before it was ever handed out only holds the name.
 * What somebody else left there is not ours to remove. */
static void take_leftover(struct vk_op *op, struct vk_bring_up *work, const struct vk_vm *take_vm) {
    const struct vk_named *named = vk_named_find(op->provider, op->spec.vm_name, false);

    if (named && named->suspect && was_made_by_try(take_vm, named) && !vk_entry_of_vm(op->provider, take_vm->id, NULL))
        work->leftover = take_vm;
    else
        vk_vm_unref(take_vm);
}

/* A clone or run that failed may still have made the VM (a killed CLI, a lost answer). The next try looks before it
 * makes a second one. bring_up->vm NULL = nothing there that can be used. */
static int look_for_suspect(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    const char *name = op->spec.vm_name;
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    struct vk_named *named = vk_named_find(op->provider, name, false);
    const struct vk_vm *vm = NULL;
    int rc;

    if (!named || (!named->suspect && !named->watched))
        return 0;
    rc = runtime->ops->inspect(runtime->ctx, name, &vm, err);
    if (rc == CC_NOT_FOUND) {
        named = vk_named_find(op->provider, name, false);
        if (named)
            named->suspect = false;
        vk_named_prune(op->provider, name);
        return 0;
    }
    if (rc != 0)
        return cc_err_wrap(err, "inspect vm %s after a failed bring-up", name);
    if (vk_vm_is_running(vm)) {
        work->vm = vm;
        return 0;
    }
    if (cc_text_equal(vm->state, "creating")) {
        vk_stale_create_watch(op->provider, vm);
        vk_vm_unref(vm);
        return cc_err_set(err, CC_UNAVAILABLE, "vm %s is still being created by an earlier attempt", name);
    }
    if (work->path == VK_PATH_RESTORE) {
        take_leftover(op, work, vm);
        return 0;
    }
    rc = start_suspect(op->entry, name, vm->id, &work->vm, err);
    vk_vm_unref(vm);
    return rc;
}

static void suspect(struct vk_provider *provider, const char *name, struct cc_wall began) {
    struct vk_named *named = vk_named_find(provider, name, true);

    if (!named->suspect)
        named->tried = began;
    named->suspect = true;
}

static bool lacks_nic(const struct vk_op *op, const struct vk_bring_up *work) {
    return work->is_restore && op->type->drop_nic && !work->is_of_capture;
}

static enum vk_space_clone kind_of_clone(const struct vk_bring_up *work) {
    if (work->is_fork || work->path == VK_PATH_FORK)
        return VK_SPACE_FORK;
    return work->path == VK_PATH_RESTORE ? VK_SPACE_RESUME : VK_SPACE_IMAGE;
}

/* A clone that boots the snapshot's disk is admitted with its new memory size. If its disk grows, it is admitted as a
 * full copy. */
static int admit_clone(struct vk_op *op, struct vk_bring_up *work, const struct vk_snapshot_record *record,
                       const struct vk_clone_options *options, struct cc_err *err) {
    struct vk_space_guest guest = {op->spec.vm_name, options->storage_bytes > 0 ? VK_SPACE_IMAGE : kind_of_clone(work)};
    struct vk_snapshot_record resized;

    if (options->memory_bytes > 0) {
        resized = *record;
        resized.memory_bytes = options->memory_bytes;
        record = &resized;
    }
    if (vk_space_admit_clone(op->provider, guest, record, options->from_dir, &work->space, err) != 0)
        return err->code;
    if (options->boots)
        return vk_memory_admit_boot(op->entry, record ? record->memory_bytes : 0, err);
    return vk_memory_admit_clone(op->entry, record, options->from_dir, guest.kind != VK_SPACE_RESUME, err);
}

/* Only for a guest's own memory, or that of its source in a fork. Nodes have written those snapshots, whereas a user
 * chooses an image. */
static void restore_addresses(const struct vk_op *op, const struct vk_bring_up *work, const char *snapshot) {
    if (work->boots || (work->path != VK_PATH_RESTORE && work->path != VK_PATH_FORK))
        return;
    if (cc_text_is_empty(snapshot))
        vk_addresses_restore_from(op->provider, op->spec.vm_name, work->open_addresses);
    else
        vk_addresses_restore(op->provider, op->spec.vm_name, snapshot);
}

/* record: of the snapshot; NULL = unknown. */
static int clone_vm(struct vk_op *op, struct vk_bring_up *work, const struct vk_snapshot_record *record,
                    const char *snapshot, const char *dir, bool pull, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const struct cc_vm_spec *spec = &op->spec;
    const struct vk_isolation *isolation = &op->provider->options.isolation;
    struct vk_clone_options options = {.name = spec->vm_name,
                                       .network = spec->network,
                                       .backend = spec->backend,
                                       .os = spec->os,
                                       .snapshot = snapshot,
                                       .from_dir = dir,
                                       .no_direct_io = spec->no_direct_io,
                                       .pull = pull,
                                       .may_share = work->path == VK_PATH_RESTORE || work->path == VK_PATH_FORK,
                                       .nics = lacks_nic(op, work) ? 1 : -1,
                                       .mounts = work->mounts};
    struct cc_wall began = cc_now_wall();
    struct vk_snapshot_lease lease cc_cleanup(vk_snapshot_lease_release) = {0};
    int rc;

    vk_snapshot_lease_take(op->provider->options.snapshots, snapshot, &lease);
    if (work->boots && vk_reboot_prepare(op, record, &options, err) != 0)
        return err->code;
    if (admit_clone(op, work, record, &options, err) != 0)
        return cc_err_wrap(err, "clone vm %s", spec->vm_name);
    vk_cpu_policy_of(op->pod, &options.cpu);
    if (vk_launch_begin(op->provider, op->pod, NULL, err) != 0)
        return err->code;
    restore_addresses(op, work, snapshot);
    if (isolation->ops && cc_text_is_empty(options.network))
        options.network = isolation->ops->network_of_clone(isolation->ctx, spec->vm_name, &op->arena);
    rc = runtime->ops->clone(runtime->ctx, &options, &work->vm, err);
    vk_launch_end(op->provider, op->pod, rc == 0 ? work->vm : NULL);
    if (rc == 0)
        return 0;
    suspect(op->provider, spec->vm_name, began);
    return cc_err_wrap(err, "clone vm %s from %s", spec->vm_name, cc_text_is_empty(dir) ? snapshot : dir);
}

/* --- the paths ---------------------------------------------------------------------------------------------------- */

/* *ret_pulls: the clone is to pull what the host still lacks. */
static int ensure_base_image(struct vk_op *op, struct vk_bring_up *work, const struct vk_clone_base *base,
                             bool *ret_pulls, struct cc_err *err) {
    bool is_complete = false;

    *ret_pulls = *base->directory != '\0';
    if (!base->record || cc_text_is_empty(base->record->image))
        return 0;
    vk_image_wait_begin(&work->wait, op, base->record->image);
    int rc = vk_image_wait_for_disks(&work->wait, base, &is_complete, err);
    bool has_image = rc == 0;

    if (has_image)
        rc = vk_mounts_for_clone(&work->wait, base->record, work->boots, &work->mounts, err);
    if (vk_image_wait_end(&work->wait, rc, err) != 0)
        return has_image ? err->code : cc_err_wrap(err, "ensure snapshot base image %s", base->record->image);
    *ret_pulls = !is_complete;
    return 0;
}

/* Its source is at hand by now, so nothing is lost with it. */
static int remove_leftover(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    const struct vk_vm *vm = cc_take(work->leftover);
    int rc = 0;

    if (!vm)
        return 0;
    cc_log_warn("vm of an earlier try went down before it was used, it is cloned again", CC_KV("vm", vm->name));
    rc = vk_remove_and_verify(op->provider, vm->id, err);
    if (rc == 0)
        vk_leases_release(op->provider, vm);
    vk_vm_unref(vm);
    return rc == 0 ? 0 : cc_err_wrap(err, "remove vm %s of an earlier try", op->spec.vm_name);
}

static int check_owner(void *op, struct cc_err *err) {
    return vk_tag_check_owner(op, err);
}

/* A delete need not wait for the download of a wake: the snapshot stays where it is. */
static int find_source(struct vk_op *op, struct vk_wake_source *ret, const char **ret_reference, struct cc_err *err) {
    struct vk_committed committed = {0};

    vk_interrupts_allow(op->entry, op->request ? VK_INTERRUPT_NEVER : VK_INTERRUPT_PULL);
    int rc = vk_check_await_repair(op->provider, op->spec.vm_name, err);

    if (rc == 0)
        rc = vk_commit_find(op, &committed, err);
    if (cc_text_equal(committed.reference, op->entry->pushed_manifest))
        committed.copy_id = op->entry->pushed_copy;
    if (rc == 0)
        rc = vk_wake_source_resolve(op->provider, op->entry->namespace, op->spec.vm_name, &committed,
                                    (struct vk_tag_guard){check_owner, op}, &op->arena, ret, err);
    vk_interrupts_end(op->entry);
    *ret_reference = rc == 0 && !ret->is_ahead ? committed.reference : NULL;
    if (rc == 0 && committed.is_older && !ret->is_ahead)
        vk_loss_report(op->entry, CC_LOSS_OLDER_SNAPSHOT, "",
                       "the registry has lost the last snapshot of vm %s; the guest resumes from the older %s",
                       op->spec.vm_name, committed.reference);
    return rc;
}

static int clone_source(struct vk_op *op, struct vk_bring_up *work, const struct vk_wake_source *source, bool pulls,
                        struct cc_err *err) {
    int rc = clone_vm(op, work, source->record, source->snapshot, source->directory, pulls, err);

    if (rc == 0 && source->cached)
        vk_cache_note_clone(source->cached);
    if (rc == 0 || !source->cached || cc_fiber_is_canceled() || vk_space_is_refusal(err) || vk_memory_is_refusal(err))
        return rc;
    vk_cache_invalidate(op->provider, source->cached);
    work->has_cache_failed = source->is_cache_hit;
    return rc;
}

static int restore(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    struct vk_wake_source source;
    const char *reference;
    bool pulls = false;
    int rc = find_source(op, &source, &reference, err);

    if (rc != 0) {
        work->pull_failed = true;
        return rc;
    }
    work->label = source.label;
    work->open_addresses = source.open_addresses;
    work->is_fork = source.is_fork;
    work->is_of_capture = cc_text_starts_with(cc_text_or(source.record->description, ""), VK_CAPTURE_DESCRIPTION);
    vk_environment_inherit(op, source.record->description);
    work->source_image = cc_arena_strdup(&op->arena, source.record->image);
    work->boots = vk_reboot_is_ordered(op, reference);
    rc = work->boots ? 0 : vk_platform_admit_resume(op, &source, reference, err);
    if (rc == 0)
        rc = ensure_base_image(op, work,
                               &(struct vk_clone_base){source.record, source.snapshot, source.directory,
                                                       op->spec.vm_name, reference, false},
                               &pulls, err);
    if (rc == 0)
        rc = remove_leftover(op, work, err);
    if (rc == 0)
        rc = clone_source(op, work, &source, pulls, err);
    if (rc != 0 && vk_memory_is_refusal(err))
        vk_platform_report_lack_of_memory(op, &source, reference);
    /* A failed clone from the cache is not reported, because the copy may be damaged, and a download follows. */
    if (rc != 0 && !source.is_cache_hit)
        vk_platform_report_resume(op, &source, reference, err);
    if (rc == 0 && !work->is_fork && !work->is_of_capture && !work->boots && vk_push_is_incremental(op))
        vk_space_note_pushed_bases(op->entry, work->vm);
    if (rc == 0)
        vk_pause_forget(op->provider, op->spec.vm_name);
    vk_wake_source_release(op->provider, &source);
    return rc;
}

static int clone_capture(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    bool pulls = false;
    int rc = vk_fork_capture_open(op, &record, err);

    if (rc != 0)
        return rc;
    work->label = "a local capture";
    work->is_of_capture = work->is_fork = true;
    work->source_image = cc_arena_strdup(&op->arena, record->image);
    vk_environment_inherit(op, record->description);
    rc = ensure_base_image(op, work, &(struct vk_clone_base){record, record->name, "", op->spec.vm_name, NULL, false},
                           &pulls, err);
    if (rc == 0)
        rc = remove_leftover(op, work, err);
    return rc != 0 ? rc : clone_vm(op, work, record, record->name, "", pulls, err);
}

static int clone_from_dir(struct vk_op *op, struct vk_bring_up *work, const char *dir, struct cc_err *err) {
    if (vk_mounts_check_clone(op, NULL, err) != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SOURCE_UNAVAILABLE, err->code);
    int rc = clone_vm(op, work, NULL, "", dir, true, err);

    vk_count1(op->provider->metrics.clone_from_dir, rc == 0 ? "ok" : "failed");
    return rc;
}

struct fork_flight {
    struct vk_provider *provider;
    char *source, *snapshot;
};

static void fork_flight_free(void *argument) {
    struct fork_flight *flight = argument;

    free(flight->source);
    free(flight->snapshot);
    free(flight);
}

/* *ret NULL: the source is hibernated on this node, its baseline is still the one of its lineage. NOT_FOUND: it lives
 * elsewhere or nowhere. */
static int find_fork_source(struct vk_provider *provider, const char *source, const struct vk_vm **ret,
                            struct cc_err *err) {
    const struct vk_runtime *runtime = &provider->options.runtime;
    const struct vk_entry *entry = vk_name_holder(provider, source);

    if (vk_set_aside_id(provider, source))
        return cc_err_set(err, CC_NOT_FOUND, "fork source vm %s is no longer the guest of its pod", source);
    *ret = vk_named_get(provider, source);
    if (*ret) {
        vk_vm_ref(*ret);
        return 0;
    }
    if (entry && !entry->vm && (vk_entry_wants_hibernate(entry) || entry->state.phase == VK_PHASE_HIBERNATED))
        return 0;
    int rc = runtime->ops->inspect(runtime->ctx, source, ret, err);
    return rc == 0 ? 0 : cc_err_wrap(err, "inspect fork source vm %s", source);
}

static int save_if_admitted(const struct fork_flight *flight, const struct vk_vm *vm, const char *description,
                            struct cc_err *err) {
    const struct vk_runtime *runtime = &flight->provider->options.runtime;
    struct vk_space_claim claim cc_cleanup(vk_space_release) = {0};
    int rc = vk_space_admit_save(flight->provider, vm, VK_SPACE_LOCAL_CAPTURE, &claim, err);
    struct cc_mono began = cc_now_mono();

    if (rc == 0 && claim.allows_base)
        rc = runtime->ops->snapshot_save_for_forks(runtime->ctx, flight->snapshot, vm->id, description, err);
    else if (rc == 0)
        rc = runtime->ops->snapshot_save(runtime->ctx, flight->snapshot, vm->id, description, err);
    if (rc == 0)
        vk_addresses_save(flight->provider, flight->source, flight->snapshot, began);
    return rc;
}

/* One baseline for all sub-agents of a source. What is left of a main that lives elsewhere by now is
 * no baseline of it. */
static int save_baseline(void *argument, struct cc_err *err) {
    struct fork_flight *flight = argument;
    const struct vk_runtime *runtime = &flight->provider->options.runtime;
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const struct vk_vm *vm = NULL;
    int rc = find_fork_source(flight->provider, flight->source, &vm, err);

    if (rc != 0)
        return rc;
    const char *mark = vk_environment_mark(vk_name_holder(flight->provider, flight->source));

    if (runtime->ops->snapshot_inspect(runtime->ctx, flight->snapshot, &record, NULL) != 0)
        rc = vm ? save_if_admitted(flight, vm, mark, err) : cc_err_set(err, CC_NOT_FOUND, "it is hibernated");
    struct vk_entry *source = vk_name_holder(flight->provider, flight->source);

    if (vm && !record)
        vk_guest_clock_correct(source);
    if (source)
        source->baseline_has_env =
            cc_text_ends_with(record ? cc_text_or(record->description, "") : mark, VK_DESCRIPTION_HAS_ENV);
    vk_vm_unref(vm);
    return rc == 0 ? 0 : cc_err_wrap(err, "snapshot fork source vm %s as %s", flight->source, flight->snapshot);
}

/* The reason tells the operator that a suspend need not wait for this pod. */
static int check_baseline_size(struct vk_op *op, const char *snapshot, struct vk_snapshot_record **ret,
                               struct cc_err *err) {
    bool is_counted = cc_guest_size_of_pod(op->pod).is_counted;
    int rc =
        is_counted || op->provider->options.disk_space.ops ? vk_snapshot_inspect(op->provider, snapshot, ret, err) : 0;

    if (rc == 0 && is_counted && vk_clone_size_check(op->pod, *ret, err) != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SOURCE_UNAVAILABLE, err->code);
    return rc;
}

static int clone_fork(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    struct fork_flight *flight = CC_NEW(struct fork_flight);
    const char *snapshot = cc_arena_printf(&op->arena, "%s%s", CC_FORK_PREFIX, op->spec.fork_from);
    int rc;

    *flight = (struct fork_flight){op->provider, cc_xstrdup(op->spec.fork_from), cc_xstrdup(snapshot)};
    /* No limit of its own: a save of much memory takes its time, and all callers share it. */
    rc = cc_flights_do(op->provider->flights, snapshot, 0, save_baseline, flight, fork_flight_free, err);
    const struct vk_entry *source = vk_name_holder(op->provider, op->spec.fork_from);

    vk_guest_set_lacks_agent(op->entry, vk_guest_lacks_agent(source));
    if (rc == 0 && source && source->baseline_has_env)
        vk_environment_inherit(op, VK_DESCRIPTION_HAS_ENV);
    if (rc == 0)
        rc = check_baseline_size(op, snapshot, &record, err);
    return rc != 0 ? rc : clone_vm(op, work, record, snapshot, "", false, err);
}

static int clone_image(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    struct vk_snapshot_record *record cc_cleanup(vk_snapshot_record_free_p) = NULL;
    const struct cc_vm_spec *spec = &op->spec;
    const char *local;
    int rc = vk_clone_source_ensure(op, &local, &record, err);

    if (rc == 0)
        rc = vk_mounts_check_clone(op, record, err);
    if (rc != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SOURCE_UNAVAILABLE, rc);
    if (vk_platform_admit_image(op, record, local, err) != 0)
        return err->code;
    if (record && !cc_text_is_empty(record->hypervisor) && !cc_text_is_empty(spec->backend) &&
        !cc_text_equal(cc_backend_of_hypervisor(record->hypervisor), spec->backend))
        return cc_err_set(err, CC_INVALID, "snapshot %s was taken on %s and cannot be cloned onto backend %s", local,
                          record->hypervisor, spec->backend);
    struct vk_clone_base base = {.record = record, .snapshot = local, .directory = "", .may_be_local = true};
    bool pulls = false;

    cc_ref_split(spec->image, &op->arena, &base.repository, &base.reference);
    base.reference = cc_repository_is_valid(base.repository) ? cc_text_or(base.reference, CC_TAG_LATEST) : NULL;
    rc = ensure_base_image(op, work, &base, &pulls, err);
    if (rc != 0)
        return rc;
    work->source_image = record ? cc_arena_strdup(&op->arena, record->image) : "";
    vk_environment_inherit(op, record ? record->description : NULL);
    rc = clone_vm(op, work, record, local, "", pulls, err);
    if (rc != 0)
        vk_platform_report_image(op, record, local, err);
    return rc != 0 && rc != CC_CANCELED && !record ? vk_clone_source_suggest_run(err) : rc;
}

static int run_image(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    const struct vk_runtime *runtime = &op->provider->options.runtime;
    const struct cc_vm_spec *spec = &op->spec;
    struct vk_run_options options = {.name = spec->vm_name,
                                     .image = spec->image,
                                     .network = spec->network,
                                     .backend = spec->backend,
                                     .os = spec->os,
                                     .no_direct_io = spec->no_direct_io};
    int64_t memory_bytes = cc_resource_units(vk_memory_flag_of(op->pod, &op->arena));
    struct cc_wall began;

    if (vk_mounts_check_boot(op, err) != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SOURCE_UNAVAILABLE, err->code);
    vk_image_wait_begin(&work->wait, op, spec->image);
    int rc = vk_snapshots_image_for_run(op->provider->options.snapshots, op->entry->namespace, spec->image,
                                        spec->force_pull, &op->arena, &options.image, err);

    if (rc == 0)
        rc = vk_mounts_for_run(&work->wait, options.image, &options.mounts, err);
    if (vk_image_wait_end(&work->wait, rc, err) != 0)
        return vk_op_fail_for(op, CC_POD_REASON_SOURCE_UNAVAILABLE, err->code);
    memory_bytes = memory_bytes > 0 ? memory_bytes : DEFAULT_MEMORY_BYTES;
    if (vk_space_admit_boot(op->provider, memory_bytes, &work->space, err) != 0 ||
        vk_memory_admit_boot(op->entry, memory_bytes, err) != 0)
        return cc_err_wrap(err, "run vm %s", spec->vm_name);
    options.cpus = vk_cpus_of(op->pod);
    options.memory = vk_memory_flag_of(op->pod, &op->arena);
    options.storage = vk_size_flag(spec->storage, &op->arena);
    vk_cpu_policy_of(op->pod, &options.cpu);
    if (vk_launch_begin(op->provider, op->pod, NULL, err) != 0)
        return err->code;
    began = cc_now_wall();
    rc = runtime->ops->run(runtime->ctx, &options, &work->vm, err);

    vk_launch_end(op->provider, op->pod, rc == 0 ? work->vm : NULL);
    if (rc == 0)
        return 0;
    suspect(op->provider, spec->vm_name, began);
    return cc_err_wrap(err, "run vm %s", spec->vm_name);
}

static int make_vm(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    const char *dir;
    int rc = vk_path_choose(&op->spec, cc_pod_annotation(op->pod, CC_KEY_CLONE_FROM_DIR), work->is_restore, &op->arena,
                            &work->path, &dir, err);

    if (rc == 0)
        rc = vk_source_check(op, work->path, dir, err);
    if (rc == 0)
        rc = look_for_suspect(op, work, err);
    if (rc != 0 || work->vm) {
        work->label = "an earlier attempt";
        work->was_found = true;
        return rc;
    }
    if (work->path != VK_PATH_RESTORE)
        rc = vk_baseline_remove(op->provider, op->spec.vm_name, err);
    if (rc != 0)
        return rc;
    switch (work->path) {
    case VK_PATH_RESTORE:
        return work->is_from_capture ? clone_capture(op, work, err) : restore(op, work, err);
    case VK_PATH_FROM_DIR:
        return clone_from_dir(op, work, dir, err);
    case VK_PATH_FORK:
        return clone_fork(op, work, err);
    case VK_PATH_RUN:
        return run_image(op, work, err);
    case VK_PATH_CLONE:
        break;
    }
    return clone_image(op, work, err);
}

static int await_disk_boot(struct vk_op *op, struct vk_bring_up *work, struct cc_wall began, struct cc_err *err) {
    if (!work->boots && !(work->was_found && vk_disk_boot_is_pending(op->pod)))
        return 0;
    if (vk_disk_boot_await(op, work->vm, err) == 0)
        return 0;
    suspect(op->provider, op->spec.vm_name, began);
    vk_vm_unref(cc_take(work->vm));
    return err->code;
}

static int try_once(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    struct cc_wall began = cc_now_wall();
    int rc = make_vm(op, work, err);

    if (rc == 0)
        rc = await_disk_boot(op, work, began, err);
    if (rc != 0)
        vk_space_release(&work->space);
    vk_image_wait_done(&work->wait);
    vk_vm_unref(cc_take(work->leftover));
    return rc;
}

static enum vk_setup setup_of_new(const struct vk_op *op, const struct vk_bring_up *work) {
    if (work->boots)
        return VK_SETUP_NONE;
    if (work->is_of_capture)
        return vk_clone_needs_setup(op->pod, work->vm) ? VK_SETUP_PENDING : VK_SETUP_NONE;
    if (!vk_post_clone_applies(op->pod, work->vm) || lacks_nic(op, work))
        return VK_SETUP_NONE;
    if (work->path != VK_PATH_RUN)
        return VK_SETUP_PENDING;
    /* A label says that the VM is of an earlier attempt, which may have been another pod's. */
    return cc_text_is_empty(work->label) ? VK_SETUP_NONE : VK_SETUP_UNKNOWN;
}

/* The memory of a snapshot fixes the guest's size, whatever its pod asks for now. */
static void warn_of_other_size(struct vk_op *op, const struct vk_vm *vm) {
    int64_t cpus = vk_cpus_of(op->pod), bytes = 0;
    const char *sizes = "";

    if (cc_parse_int64(vk_memory_flag_of(op->pod, &op->arena), 1, INT64_MAX, &bytes) && vm->memory_bytes > 0 &&
        bytes / MIB != vm->memory_bytes / MIB)
        sizes = cc_arena_printf(&op->arena, "it has %" PRId64 "Mi of memory and the pod asks for %" PRId64 "Mi; ",
                                vm->memory_bytes / MIB, bytes / MIB);
    if (cpus > 0 && vm->cpus > 0 && cpus != vm->cpus)
        sizes = cc_arena_printf(&op->arena, "%sit has %" PRId64 " vCPUs and the pod asks for %" PRId64 "; ", sizes,
                                vm->cpus, cpus);
    /* Event GuestSizeDiffers (Warning, Pod): A resumed guest has other memory or vCPUs than its pod asks for. */
    if (*sizes)
        vk_event_warn(op->provider, op->pod, "GuestSizeDiffers",
                      "a resumed guest keeps its size: %sthe pod's size applies only to a reboot or a fresh boot",
                      sizes);
}

static void warn_of_unenforced_limit(struct vk_op *op) {
    struct vk_cpu_policy cpu;
    struct cc_err why = {0};

    vk_cpu_policy_of(op->pod, &cpu);
    /* Event CPULimitNotEnforced (Warning, Pod): A pod with a CPU limit gets its VM on a host whose cocoon has no CPU
     * flags, or whose cocoon-qemu finds no CPU controller of cgroup v2. */
    if (cpu.quota_us > 0 && vk_runtime_require(&op->provider->options.runtime, VK_FEATURE_CPU_LIMITS, &why) != 0)
        vk_event_warn(op->provider, op->pod, "CPULimitNotEnforced", "only its number of vCPUs limits the guest: %s",
                      why.msg);
}

int vk_bring_up(struct vk_op *op, struct vk_bring_up *work, struct cc_err *err) {
    struct vk_entry *entry = op->entry;
    struct cc_mono start = cc_now_mono();

    work->source_image = work->label = "";
    vk_owners_record(entry);
    vk_launch_expect(entry);
    int rc = try_once(op, work, err);

    if (rc != 0 && work->has_cache_failed) {
        vk_count1(op->provider->metrics.snapshot_cache, "failed");
        cc_log_warn("cached snapshot not cloned, it is pulled", CC_KV("vm", op->spec.vm_name),
                    CC_KV("error", err->msg));
        rc = try_once(op, work, err);
    }
    if (rc != 0 && op->pod_reason == CC_POD_REASON_NONE && vk_space_is_refusal(err))
        op->pod_reason = CC_POD_REASON_DISK_FULL;
    if (rc != 0 && op->pod_reason == CC_POD_REASON_NONE && vk_memory_is_refusal(err))
        op->pod_reason = CC_POD_REASON_MEMORY_PRESSURE;
    if (rc != 0)
        return rc;
    cc_metric_observe(op->provider->metrics.vm_boot_seconds,
                      (double)(cc_now_mono().ns - start.ns) / (double)CC_NS_PER_S,
                      (const char *[]){entry->namespace, work->is_restore ? "clone" : op->spec.mode, op->spec.backend});
    warn_of_unenforced_limit(op);
    if (work->is_restore && !work->boots)
        warn_of_other_size(op, work->vm);
    if (!work->is_restore)
        vk_guest_set_needs_identity(entry, work->path != VK_PATH_RUN);
    if (work->path == VK_PATH_RUN)
        vk_guest_note_boot(entry, op->pod);
    /* An agent that responds at once saves the write of a status that is Running and not Ready. */
    bool may_be_quick = work->path == VK_PATH_RUN || work->is_restore;

    if (may_be_quick)
        vk_refresh_defer_status(entry);
    vk_entry_bind(entry, work->vm, setup_of_new(op, work));
    vk_space_release(&work->space);
    vk_vm_unref(cc_take(work->vm));
    /* Not for a guest that can need the post-clone script: after a crash, its mark says whether it does. */
    if (may_be_quick && !work->was_found && !vk_clone_needs_setup(op->pod, entry->vm) && vk_endpoint_is_clear(entry))
        vk_endpoint_defer(entry);
    else
        vk_endpoint_show(entry);
    vk_probe_start(entry);
    if (work->path == VK_PATH_RUN || work->boots)
        vk_ready_begin_if_needed(op, VK_STEP_CLASSIFY, false);
    else
        vk_ready_begin(op, VK_STEP_CLASSIFY, work->is_restore);
    entry->readiness.is_cloud_image =
        work->path == VK_PATH_CLONE &&
        (cc_text_starts_with(work->source_image, "http://") || cc_text_starts_with(work->source_image, "https://"));
    return 0;
}
