#include "provider/host/space.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/text.h"
#include "meta/disk_pressure.h"
#include "provider/host/name_owner.h"
#include "provider/host/snapshot_cache.h"
#include "provider/host/space_pauses.h"
#include "provider/host/space_relief.h"
#include "provider/state/inbox.h"
#include "snapshots/drafts.h"

#define MIB (INT64_C(1) << 20)
#define POLL_MS 100
#define REMEDY "free some, or delete guests or snapshots"

/* --- admission ---------------------------------------------------------------------------------------------------- */

struct request {
    const char *what, *remedy; /* a NULL remedy stands for REMEDY */
    struct vk_space_demand demand;
};

static bool fits_alone(const struct vk_provider *provider, const struct vk_space_demand *demand) {
    return vk_space_weigh(provider, demand, false).missing <= 0;
}

static bool fits_now(const struct vk_provider *provider, const struct vk_space_demand *demand) {
    return vk_space_weigh(provider, demand, true).missing <= 0;
}

/* Asks running guests to free space until the demand fits. The deadline keeps one slow QEMU from holding up other
 * operations. A shutdown ends the loop, because it needs the worker of the pod that waits here. */
CC_YIELDS static void relieve_guests(struct vk_provider *provider, const struct vk_space_demand *demand) {
    bool was_shutting_down = provider->is_shutting_down;
    CC_DEADLINE_MS(VK_SPACE_WAIT_MS);

    for (unsigned turns = HASH_COUNT(provider->entries); turns > 0 && !fits_alone(provider, demand); turns--)
        if (provider->is_shutting_down != was_shutting_down || !vk_space_relieve_next(provider))
            break;
}

/* The cache of packs goes last, and only if it shares the shortage: the next push would have to hash every page. */
CC_YIELDS static struct vk_space_balance make_space(struct vk_provider *provider,
                                                    const struct vk_space_demand *demand) {
    if (fits_alone(provider, demand) || (vk_cache_clear(provider) && fits_alone(provider, demand)) ||
        (vk_drafts_clear(provider->options.snapshots) && fits_alone(provider, demand)))
        return vk_space_weigh(provider, demand, false);
    relieve_guests(provider, demand);
    struct vk_space_balance balance = vk_space_weigh(provider, demand, false);

    if (balance.missing > 0)
        cc_ignore(vk_snapshots_check_space(provider->options.snapshots, balance.needed, NULL), "it is measured again");
    return vk_space_weigh(provider, demand, false);
}

static int64_t mib_up(int64_t bytes) {
    return (bytes + MIB - 1) / MIB;
}

static int mark_refusal(struct cc_err *err) {
    snprintf(err->reason, sizeof err->reason, "%s", CC_REASON_DISK_FULL);
    return CC_LIMIT;
}

static int refuse(const struct request *request, struct vk_space_balance balance, const char *when,
                  struct cc_err *err) {
    cc_err_set(err, CC_LIMIT,
               "no space left on the host: %s needs %" PRId64 " MiB, of which %" PRId64 " must stay free; %" PRId64
               " MiB are missing%s; %s",
               request->what, mib_up(balance.needed), mib_up(balance.kept), mib_up(balance.missing), when,
               cc_text_or(request->remedy, REMEDY));
    return mark_refusal(err);
}

bool vk_space_is_refusal(const struct cc_err *err) {
    return err->code == CC_LIMIT && cc_text_equal(err->reason, CC_REASON_DISK_FULL);
}

/* Interrupts the periodic copies, which then free what they have written. False if none runs, or the caller is one. */
static bool interrupt_copies(struct vk_provider *provider) {
    bool has_copy = false;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        if (entry->inbox.action == VK_ACTION_COPY && entry->inbox.worker == cc_fiber_current())
            return false;
    for (struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->inbox.action != VK_ACTION_COPY)
            continue;
        entry->capture.copy.must_yield = has_copy = true;
        vk_inbox_interrupt(entry, VK_INTERRUPT_SETUP);
    }
    return has_copy;
}

/* What others have written so far counts twice, in the free space and in their claims. So they are a reason to wait. A
 * shutdown ends the wait, because it needs the pod's worker. */
CC_YIELDS static int admit(struct vk_provider *provider, const struct request *request, struct vk_space_claim *claim,
                           struct cc_err *err) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), VK_SPACE_WAIT_MS);

    vk_space_release(claim);
    while (provider->space_claims && !fits_now(provider, &request->demand) && interrupt_copies(provider) &&
           !provider->is_quiet && cc_mono_is_before(cc_now_mono(), end)) {
        int rc = cc_sleep_ms(POLL_MS, err);

        if (rc != 0)
            return rc;
    }
    for (;;) {
        struct vk_space_balance alone = make_space(provider, &request->demand);
        struct vk_space_balance now = vk_space_weigh(provider, &request->demand, true);

        if (now.missing <= 0)
            break;
        if (alone.missing > 0)
            return refuse(request, alone, "", err);
        if (provider->is_quiet || !cc_mono_is_before(cc_now_mono(), end))
            return refuse(request, now, " while other snapshots are written", err);
        int rc = cc_sleep_ms(POLL_MS, err);

        if (rc != 0)
            return rc;
    }
    vk_space_grant(provider, &request->demand, claim);
    return 0;
}

/* --- saves and pushes --------------------------------------------------------------------------------------------- */

/* Any registry may be on this file system, so a push must leave the servers' space free while it runs. But the pushed
 * data counts as staying only if the registry is on loopback. Otherwise a host that is short of space could not recover
 * by hibernating guests. */
static void add_push(const struct vk_provider *provider, int64_t bytes, struct vk_space_demand *demand) {
    if (!vk_registry(provider))
        return;
    demand->push_bytes = bytes;
    demand->spares_servers = true;
    demand->lasting_bytes += provider->options.has_local_registry ? bytes : 0;
}

void vk_space_note_pushed_bases(struct vk_entry *entry, const struct vk_vm *vm) {
    struct vk_guest_disk disk;

    entry->space.pushed_bases = vk_space_describe(entry->provider, vm, &disk) ? disk.bases : 0;
}

static struct vk_entry *entry_of(const struct vk_provider *provider, const struct vk_vm *vm) {
    struct vk_entry *entry = vm ? vk_name_holder(provider, vm->name) : NULL;

    return entry && entry->vm && cc_text_equal(entry->vm->id, vm->id) ? entry : NULL;
}

struct save {
    struct request request;
    struct vk_space_demand with_base; /* the demand if the save also writes a new base */
};

/* A save that stops the guest links its disk, and writes only its memory. used_base_bytes is INT64_MAX if unknown. */
static struct save plan_save(const struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind,
                             int64_t used_base_bytes) {
    struct save save = {.request = {.what = "saving the guest"}};
    struct vk_space_demand *demand = &save.request.demand;
    struct vk_guest_disk disk;

    if (!vk_space_describe(provider, vm, &disk))
        return save;
    const struct vk_entry *entry = entry_of(provider, vm);
    bool is_for_forks = kind == VK_SPACE_FORK_CAPTURE || kind == VK_SPACE_LOCAL_CAPTURE;
    bool keeps_running = is_for_forks || kind == VK_SPACE_CAPTURE;
    int64_t bases = MIN(disk.base_bytes, used_base_bytes);
    int64_t memory = vm->memory_bytes > 0 ? MIN(disk.memory_bytes, vm->memory_bytes) : disk.memory_bytes;
    int64_t pushed = memory + disk.bytes + (entry && entry->space.pushed_bases == disk.bases ? 0 : bases);

    *demand = (struct vk_space_demand){.bytes = memory + (keeps_running ? disk.bytes : 0),
                                       .floor_bytes = VK_SPACE_FLOOR_BYTES,
                                       .is_optional = is_for_forks};
    if (kind == VK_SPACE_SHUTDOWN)
        return save;
    /* The reserve does not cover a lost VM's memory, and its snapshot stays for as long as the registry is down. */
    if (kind == VK_SPACE_LOST) {
        demand->push_bytes = provider->options.has_local_registry ? pushed : 0;
        demand->lasting_bytes = demand->bytes + demand->push_bytes;
        return save;
    }
    demand->lasting_bytes = kind == VK_SPACE_CAPTURE ? 0 : demand->bytes;
    if (kind == VK_SPACE_DELETE)
        demand->lasting_bytes = -disk.bytes - disk.own_base_bytes;
    if (kind != VK_SPACE_LOCAL_CAPTURE)
        add_push(provider, pushed, demand);
    save.with_base = *demand;
    save.with_base.bytes = memory + bases + (keeps_running || disk.resume_bytes > 0 ? disk.bytes : 0);
    save.with_base.lasting_bytes += save.with_base.bytes - (kind == VK_SPACE_CAPTURE ? 0 : demand->bytes);
    save.with_base.is_optional = true;
    if (keeps_running)
        return save;
    demand->memory_bytes = -vm->memory_bytes;
    demand->floor_bytes += kind == VK_SPACE_SUSPEND ? disk.resume_bytes : 0;
    save.request.remedy = "free some, or to delete the guest unsaved, set snapshotPolicy: never";
    return save;
}

/* Only the runtime can tell how much of its bases a guest still uses. It is asked only if the save does not fit when
 * the bases count in full. */
CC_YIELDS static struct save prepare_save(struct vk_provider *provider, const struct vk_vm *vm,
                                          enum vk_space_save kind) {
    struct save save = plan_save(provider, vm, kind, INT64_MAX);
    struct vk_entry *entry = entry_of(provider, vm);

    if (!entry || fits_alone(provider, &save.request.demand))
        return save;
    const struct vk_vm *held = vk_vm_ref(vm);
    CC_DEADLINE_MS(VK_SPACE_WAIT_MS);

    save = plan_save(provider, held, kind, vk_space_relieve(entry));
    vk_vm_unref(held);
    return save;
}

CC_YIELDS static void admit_shutdown(struct vk_provider *provider, const struct vk_space_demand *demand,
                                     struct vk_space_claim *claim) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), VK_SPACE_SHUTDOWN_WAIT_MS);

    while (!fits_now(provider, demand) && vk_space_has_temporary_claim(provider) &&
           cc_mono_is_before(cc_now_mono(), end) && cc_sleep_ms(POLL_MS, NULL) == 0)
        continue;
    /* The saves that run beside this one need their space too. */
    struct vk_space_demand all = *demand;

    for (const struct vk_space_claim *other = provider->space_claims; other; other = other->next)
        all.bytes += other->bytes;
    vk_space_grant(provider, demand, claim);
    make_space(provider, &all);
}

int vk_space_admit_save(struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind,
                        struct vk_space_claim *claim, struct cc_err *err) {
    vk_space_release(claim);
    struct save save = prepare_save(provider, vm, kind);

    if (kind == VK_SPACE_SHUTDOWN) {
        admit_shutdown(provider, &save.request.demand, claim);
        return 0;
    }
    int rc = admit(provider, &save.request, claim, err);

    if (rc != 0)
        return rc;
    vk_space_release(claim);
    bool allows_base = kind != VK_SPACE_LEAVE && kind != VK_SPACE_DELETE && kind != VK_SPACE_LOST &&
                       fits_now(provider, &save.with_base);

    vk_space_grant(provider, allows_base ? &save.with_base : &save.request.demand, claim);
    claim->allows_base = allows_base;
    claim->is_temporary = kind == VK_SPACE_CAPTURE;
    return 0;
}

bool vk_space_fits_save(struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind) {
    struct save save = prepare_save(provider, vm, kind);

    return make_space(provider, &save.request.demand).missing <= 0;
}

int vk_space_admit_push(struct vk_provider *provider, const struct vk_snapshot_record *snapshot,
                        struct vk_space_claim *claim, struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    struct vk_clone_cost cost = port->ops ? port->ops->clone_cost(port->ctx, snapshot, "") : (struct vk_clone_cost){0};
    struct request request = {.what = "uploading the snapshot"};

    if (cost.can_be_paused)
        add_push(provider, cost.copying_bytes + cost.memory_bytes, &request.demand);
    return admit(provider, &request, claim, err);
}

int vk_space_check_spool(struct vk_provider *provider, int64_t bytes, struct cc_err *err) {
    struct vk_snapshots *snapshots = provider->options.snapshots;
    int rc = vk_snapshots_check_space(snapshots, bytes, err);

    if (rc == CC_LIMIT && vk_cache_clear(provider))
        rc = vk_snapshots_check_space(snapshots, bytes, err);
    if (rc == CC_LIMIT && vk_drafts_clear(snapshots))
        rc = vk_snapshots_check_space(snapshots, bytes, err);
    return rc == CC_LIMIT ? mark_refusal(err) : rc;
}

/* --- new guests --------------------------------------------------------------------------------------------------- */

static int64_t counted_memory(struct vk_clone_cost cost, int64_t memory_bytes) {
    return cost.can_be_paused ? MAX(0, MIN(memory_bytes, VK_FILE_BYTES_MAX)) : 0;
}

int vk_space_admit_boot(struct vk_provider *provider, int64_t memory_bytes, struct vk_space_claim *claim,
                        struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    const struct vk_runtime *runtime = &provider->options.runtime;
    const char *hypervisor = runtime->ops->hypervisor ? runtime->ops->hypervisor(runtime->ctx) : NULL;
    struct request request = {.what = "starting the guest"};

    if (port->ops)
        request.demand.memory_bytes =
            counted_memory(port->ops->download_cost(port->ctx, cc_text_or(hypervisor, ""), NULL, 0), memory_bytes);
    return admit(provider, &request, claim, err);
}

static struct vk_space_demand demand_of_clone(const struct vk_provider *provider, struct vk_space_guest guest,
                                              struct vk_clone_cost cost, int64_t memory_bytes, bool downloads) {
    bool is_fork = guest.kind == VK_SPACE_FORK;
    int64_t bytes =
        guest.kind == VK_SPACE_IMAGE || (is_fork && cost.prefers_copy) ? cost.copying_bytes : cost.sharing_bytes;
    struct vk_space_demand demand = {.bytes = bytes,
                                     .floor_bytes = bytes > 0 ? VK_SPACE_FLOOR_BYTES : 0,
                                     .lasting_bytes = bytes,
                                     .memory_bytes = counted_memory(cost, memory_bytes),
                                     .is_optional = is_fork};

    if (guest.kind != VK_SPACE_RESUME)
        return demand;
    demand.lasting_bytes -= cost.released_bytes;
    demand.undoes_pause = vk_pause_find(provider, guest.vm_name, &demand.pause_spare);
    demand.pause_spare += demand.undoes_pause && downloads ? bytes : 0;
    return demand;
}

int vk_space_admit_clone(struct vk_provider *provider, struct vk_space_guest guest,
                         const struct vk_snapshot_record *source, const char *directory, struct vk_space_claim *claim,
                         struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    struct vk_clone_cost cost = {0};

    if (port->ops && source)
        cost = port->ops->clone_cost(port->ctx, source, directory);
    const struct request request = {
        .what = guest.kind == VK_SPACE_FORK ? "the fork" : "the guest",
        .demand = demand_of_clone(provider, guest, cost, source ? source->memory_bytes : 0, false)};

    return admit(provider, &request, claim, err);
}

int vk_space_admit_download(struct vk_provider *provider, struct vk_space_guest guest,
                            const struct cc_snapshot_config *config, struct vk_space_claim *claim, struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;

    if (!port->ops)
        return 0;
    struct vk_clone_cost cost =
        port->ops->download_cost(port->ctx, config->hypervisor, config->files, config->file_count);
    const struct request request = {.what = guest.kind == VK_SPACE_FORK ? "the fork with its download"
                                                                        : "the guest with its download",
                                    .demand = demand_of_clone(provider, guest, cost, config->memory, true)};

    return admit(provider, &request, claim, err);
}

int vk_space_admit_draft(struct vk_provider *provider, const struct cc_snapshot_config *config,
                         struct vk_space_claim *claim, struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    struct vk_clone_cost cost =
        port->ops->download_cost(port->ctx, config->hypervisor, config->files, config->file_count);
    const struct request request = {.what = "a draft of the guest",
                                    .demand = {.bytes = cost.sharing_bytes,
                                               .floor_bytes = VK_SPACE_FLOOR_BYTES,
                                               .lasting_bytes = cost.sharing_bytes,
                                               .memory_bytes = counted_memory(cost, config->memory),
                                               .is_optional = true}};
    struct vk_space_balance balance = vk_space_weigh(provider, &request.demand, true);

    if (balance.missing > 0)
        return refuse(&request, balance, "", err);
    vk_space_grant(provider, &request.demand, claim);
    return 0;
}
