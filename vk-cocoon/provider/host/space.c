#include "provider/host/space.h"

#include <inttypes.h>
#include <stdio.h>
#include <sys/param.h>

#include "base/text.h"
#include "meta/disk_pressure.h"
#include "oci/media_types.h"
#include "oci/snapshot_copy.h"
#include "provider/host/name_owner.h"
#include "provider/host/snapshot_cache.h"

#define MIB (INT64_C(1) << 20)
#define SERVER_BYTES (1024 * MIB) /* at most a quarter of the file system */
/* cocoon-qemu ends a copy that would leave less than 128 MiB. The rest is for records, logs and the spool. */
#define FLOOR_BYTES (192 * MIB)
#define POLL_MS 100
#define REMEDY "free some, or delete guests or snapshots"

/* --- the reserve -------------------------------------------------------------------------------------------------- */

static bool describe(const struct vk_provider *provider, const struct vk_vm *vm, struct vk_guest_disk *ret) {
    const struct vk_disk_space *port = &provider->options.disk_space;

    return port->ops && vm && port->ops->describe(port->ctx, vm, ret);
}

bool vk_space_inspect(const struct vk_entry *entry, struct vk_guest_disk *ret) {
    return entry->vm && cc_pod_is_managed(entry->pod) && describe(entry->provider, entry->vm, ret);
}

int64_t vk_space_server_bytes(int64_t size) {
    return MIN(SERVER_BYTES, size / 4);
}

static int64_t reserve_with(const struct vk_provider *provider, int64_t size, int64_t new_memory) {
    int64_t memory = MIN(new_memory, size / 2);
    struct vk_guest_disk disk;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next)
        memory += vk_space_inspect(entry, &disk) ? MIN(entry->vm->memory_bytes, size / 2 - memory) : 0;
    return vk_space_server_bytes(size) + memory;
}

int64_t vk_space_reserve(const struct vk_provider *provider, int64_t size) {
    return reserve_with(provider, size, 0);
}

/* --- claims ------------------------------------------------------------------------------------------------------- */

void vk_space_release(struct vk_space_claim *claim) {
    if (!claim->provider)
        return;
    struct vk_space_claim **link = &claim->provider->space_claims;

    while (*link != claim)
        link = &(*link)->next;
    *link = claim->next;
    *claim = (struct vk_space_claim){0};
}

void vk_space_note_saved(struct vk_space_claim *claim) {
    claim->bytes = claim->push_bytes;
}

static int64_t claimed_bytes(const struct vk_provider *provider) {
    int64_t bytes = 0;

    for (const struct vk_space_claim *claim = provider->space_claims; claim; claim = claim->next)
        bytes += claim->bytes;
    return bytes;
}

/* --- admission ---------------------------------------------------------------------------------------------------- */

enum reserve { RESERVE_NONE, RESERVE_SERVERS, RESERVE_WHOLE };

struct demand {
    const char *what, *remedy;
    int64_t bytes, push_bytes; /* that it writes, locally and to the registry */
    enum reserve reserve;      /* that it leaves free */
    int64_t floor_bytes;       /* likewise, if that is more */
    int64_t new_memory_bytes;  /* by which it raises the whole reserve */
};

struct balance {
    int64_t needed, kept; /* the second is part of the first */
    int64_t missing;      /* without the claims of others; negative if there is more than enough */
};

static struct balance weigh(const struct vk_provider *provider, const struct demand *demand) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    int64_t size, available;

    if (!port->ops || !port->ops->measure(port->ctx, &size, &available))
        return (struct balance){.missing = INT64_MIN};
    int64_t reserve = demand->reserve == RESERVE_WHOLE     ? reserve_with(provider, size, demand->new_memory_bytes)
                      : demand->reserve == RESERVE_SERVERS ? vk_space_server_bytes(size)
                                                           : 0;
    int64_t kept = MAX(reserve, demand->floor_bytes), needed = demand->bytes + demand->push_bytes + kept;

    return (struct balance){needed, kept, needed > 0 ? needed - available : INT64_MIN};
}

/* The cache of packs goes last, and only if it shares the shortage: the next push would have to hash every page. */
CC_YIELDS static struct balance make_space(struct vk_provider *provider, const struct demand *demand) {
    struct balance balance = weigh(provider, demand);

    if (balance.missing > 0 && vk_cache_clear(provider))
        balance = weigh(provider, demand);
    if (balance.missing <= 0)
        return balance;
    cc_ignore(vk_snapshots_check_space(provider->options.snapshots, balance.needed, NULL), "it is measured again");
    return weigh(provider, demand);
}

static int64_t mib_up(int64_t bytes) {
    return (bytes + MIB - 1) / MIB;
}

static int mark_refusal(struct cc_err *err) {
    snprintf(err->reason, sizeof err->reason, "%s", CC_REASON_DISK_FULL);
    return CC_LIMIT;
}

static int refuse(const struct demand *demand, struct balance balance, int64_t claimed, struct cc_err *err) {
    cc_err_set(err, CC_LIMIT,
               "no space left on the host: %s needs %" PRId64 " MiB, of which %" PRId64 " must stay free; %" PRId64
               " MiB are missing%s; %s",
               demand->what, mib_up(balance.needed), mib_up(balance.kept), mib_up(balance.missing + claimed),
               claimed > 0 ? " while other snapshots are written" : "", demand->remedy);
    return mark_refusal(err);
}

bool vk_space_is_refusal(const struct cc_err *err) {
    return err->code == CC_LIMIT && cc_text_equal(err->reason, CC_REASON_DISK_FULL);
}

static void grant(struct vk_provider *provider, const struct demand *demand, struct vk_space_claim *claim) {
    *claim = (struct vk_space_claim){provider, provider->space_claims,
                                     demand->bytes + demand->push_bytes + demand->new_memory_bytes, demand->push_bytes};
    provider->space_claims = claim;
}

/* What others have written so far counts twice, in the free space and in their claims. So they are a reason to wait. A
 * shutdown ends the wait, because it needs the pod's worker. */
CC_YIELDS static int admit(struct vk_provider *provider, const struct demand *demand, struct vk_space_claim *claim,
                           struct cc_err *err) {
    struct cc_mono end = cc_mono_add_ms(cc_now_mono(), VK_SPACE_WAIT_MS);

    vk_space_release(claim);
    for (;;) {
        struct balance balance = make_space(provider, demand);
        int64_t claimed = claimed_bytes(provider);

        if (balance.missing + claimed <= 0)
            break;
        if (balance.missing > 0)
            return refuse(demand, balance, 0, err);
        if (provider->is_quiet || !cc_mono_is_before(cc_now_mono(), end))
            return refuse(demand, balance, claimed, err);
        int rc = cc_sleep_ms(POLL_MS, err);

        if (rc != 0)
            return rc;
    }
    grant(provider, demand, claim);
    return 0;
}

/* --- saves -------------------------------------------------------------------------------------------------------- */

void vk_space_note_pushed_bases(struct vk_entry *entry, const struct vk_vm *vm) {
    struct vk_guest_disk disk;

    entry->space.pushed_bases = describe(entry->provider, vm, &disk) ? disk.bases : 0;
}

static int64_t unpushed_base_bytes(const struct vk_provider *provider, const struct vk_vm *vm,
                                   const struct vk_guest_disk *disk) {
    const struct vk_entry *entry = vk_name_holder(provider, vm->name);

    return entry && entry->space.pushed_bases == disk->bases ? 0 : disk->base_bytes;
}

/* A save that stops the guest links its disk, and writes only its memory. */
static struct demand demand_of_save(const struct vk_provider *provider, const struct vk_vm *vm,
                                    enum vk_space_save kind) {
    struct demand demand = {.what = "saving the guest", .remedy = REMEDY, .floor_bytes = FLOOR_BYTES};
    struct vk_guest_disk disk;

    if (!describe(provider, vm, &disk))
        return (struct demand){0};
    bool keeps_running = kind == VK_SPACE_CAPTURE || kind == VK_SPACE_FORK_CAPTURE || kind == VK_SPACE_BASELINE;
    bool is_pushed = vk_registry(provider) && kind != VK_SPACE_SHUTDOWN && kind != VK_SPACE_BASELINE;

    demand.bytes = disk.memory_bytes + (keeps_running ? disk.bytes : 0);
    if (kind == VK_SPACE_LOST)
        return demand;
    demand.push_bytes = is_pushed ? disk.memory_bytes + disk.bytes + unpushed_base_bytes(provider, vm, &disk) : 0;
    demand.reserve = is_pushed ? RESERVE_SERVERS : RESERVE_NONE;
    if (kind == VK_SPACE_FORK_CAPTURE || kind == VK_SPACE_BASELINE)
        demand.reserve = RESERVE_WHOLE;
    if (kind == VK_SPACE_SUSPEND)
        demand.floor_bytes += disk.resume_bytes;
    if (!keeps_running)
        demand.remedy = "free some, or to delete the guest unsaved, set snapshotPolicy: never";
    return demand;
}

int vk_space_admit_save(struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind,
                        struct vk_space_claim *claim, struct cc_err *err) {
    struct demand demand = demand_of_save(provider, vm, kind);

    if (kind != VK_SPACE_SHUTDOWN)
        return admit(provider, &demand, claim, err);
    vk_space_release(claim);
    grant(provider, &demand, claim);
    return 0;
}

bool vk_space_fits_save(struct vk_provider *provider, const struct vk_vm *vm, enum vk_space_save kind) {
    struct demand demand = demand_of_save(provider, vm, kind);

    return make_space(provider, &demand).missing <= 0;
}

int vk_space_check_spool(struct vk_provider *provider, int64_t bytes, struct cc_err *err) {
    const struct vk_snapshots *snapshots = provider->options.snapshots;
    int rc = vk_snapshots_check_space(snapshots, bytes, err);

    if (rc == CC_LIMIT && vk_cache_clear(provider))
        rc = vk_snapshots_check_space(snapshots, bytes, err);
    return rc == CC_LIMIT ? mark_refusal(err) : rc;
}

/* --- downloads and clones ----------------------------------------------------------------------------------------- */

static struct demand demand_of_clone(const char *what, struct vk_clone_cost cost, enum vk_space_clone kind,
                                     int64_t memory_bytes) {
    bool is_fork = kind == VK_SPACE_FORK;
    int64_t bytes = kind == VK_SPACE_IMAGE || (is_fork && cost.prefers_copy) ? cost.copying_bytes : cost.sharing_bytes;

    return (struct demand){.what = what,
                           .remedy = REMEDY,
                           .bytes = bytes,
                           .reserve = is_fork ? RESERVE_WHOLE : RESERVE_NONE,
                           .floor_bytes = bytes > 0 ? FLOOR_BYTES : 0,
                           .new_memory_bytes =
                               is_fork && cost.can_be_paused ? MAX(0, MIN(memory_bytes, VK_FILE_BYTES_MAX)) : 0};
}

int vk_space_admit_clone(struct vk_provider *provider, const struct vk_snapshot_record *source, const char *directory,
                         enum vk_space_clone kind, struct vk_space_claim *claim, struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    struct vk_clone_cost cost = {0};

    if (port->ops && source)
        cost = port->ops->clone_cost(port->ctx, source, directory);
    struct demand demand = demand_of_clone(kind == VK_SPACE_FORK ? "the fork" : "the guest's disk", cost, kind,
                                           source ? source->memory_bytes : 0);

    return admit(provider, &demand, claim, err);
}

/* The config of format v1 has no sizes, but each file is one layer. */
CC_YIELDS static int take_sizes_from_layers(struct vk_provider *provider, const char *repository, const char *reference,
                                            struct cc_arena *arena, struct cc_snapshot_config *config,
                                            struct cc_err *err) {
    struct cc_manifest *manifest cc_cleanup(cc_manifest_free_p) = NULL;
    char digest[CC_DIGEST_BYTES];
    int rc = cc_snapshot_read_manifest(vk_registry(provider), repository, reference, &manifest, digest, err);

    if (rc != 0)
        return rc;
    config->file_count = MIN(manifest->layer_count, CC_SNAPSHOT_FILES_MAX);
    config->files = CC_ARENA_ARRAY(arena, struct cc_snapshot_file, config->file_count + 1);
    for (size_t i = 0; i < config->file_count; i++) {
        const char *title = cc_strmap_text(&manifest->layers[i].annotations, CC_ANNOTATION_TITLE);

        config->files[i] =
            (struct cc_snapshot_file){.name = cc_arena_strdup(arena, title), .size = manifest->layers[i].size};
    }
    return 0;
}

static bool has_sizes(const struct cc_snapshot_config *config) {
    for (size_t i = 0; i < config->file_count; i++)
        if (config->files[i].size > 0)
            return true;
    return false;
}

int vk_space_admit_download(struct vk_provider *provider, const char *repository, const char *reference,
                            enum vk_space_clone kind, struct vk_space_claim *claim, struct cc_err *err) {
    const struct vk_disk_space *port = &provider->options.disk_space;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_identity identity;
    struct cc_snapshot_config config;

    if (!port->ops || !vk_registry(provider))
        return 0;
    int rc = cc_snapshot_describe(vk_registry(provider), repository, reference, &arena, &identity, &config, err);

    if (rc == 0 && !identity.is_incremental && !has_sizes(&config))
        rc = take_sizes_from_layers(provider, repository, reference, &arena, &config, err);
    if (rc != 0)
        return cc_code_is_transient(rc) ? cc_err_wrap(err, "pull snapshot %s:%s", repository, reference) : 0;
    struct vk_clone_cost cost = port->ops->download_cost(port->ctx, config.hypervisor, config.files, config.file_count);
    struct demand demand =
        demand_of_clone(kind == VK_SPACE_FORK ? "the fork with its download" : "the guest with its download", cost,
                        kind, config.memory);

    return admit(provider, &demand, claim, err);
}
