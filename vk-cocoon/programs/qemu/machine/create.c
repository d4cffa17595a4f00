#include "machine/create.h"

#include <stdlib.h>

#include "base/json.h"
#include "base/text.h"
#include "cli/arguments.h"
#include "cli/backend.h"
#include "cli/snapshot.h"
#include "cli/vm_config.h"
#include "cli/vm_record.h"
#include "host/files.h"
#include "host/util.h"
#include "machine/cgroup.h"
#include "machine/disk.h"
#include "machine/launch.h"
#include "machine/layer.h"
#include "machine/mounts.h"
#include "machine/network.h"
#include "machine/platform.h"
#include "machine/sharing.h"
#include "store/store.h"

#define MIB (INT64_C(1) << 20)
#define TEST_DISK_BYTES (512 * MIB)
#define KEPT "; the snapshot is kept"

static json_t *unfinished;

/* Runs after the handler of launch(), which ends the process. */
static void forget_at_exit(void) {
    if (unfinished)
        vm_forget(unfinished);
}

static bool has_test_disk(const json_t *config) {
    return test_asks_for("small-disk") && cc_json_int(config, "storage", 0) == TEST_DISK_BYTES;
}

/* The disk of a test is exempt from the minimum size. */
static void validate(const json_t *config, int64_t nics) {
    json_t *checked cc_cleanup(cc_json_decref_p) = json_deep_copy(config);
    if (has_test_disk(config))
        cc_json_set_int(checked, "storage", STORAGE_BYTES_MAX);
    config_validate(checked);
    if (cc_json_int(config, "cpu", 0) > VCPUS_MAX || cc_json_int(config, "memory", 0) > MEMORY_BYTES_MAX ||
        cc_json_int(config, "storage", 0) > STORAGE_BYTES_MAX || nics < 0 || nics > 1)
        die("create vm %s: cocoon-qemu allows at most %d vCPUs, 512G of memory, 1T of storage and one NIC",
            cc_json_text(config, "name"), VCPUS_MAX);
}

static json_t *reserve(json_t *config, const char *hypervisor, int64_t nics) {
    unfinished = vm_reserve(config, hypervisor);
    atexit(forget_at_exit);
    if (nics > 0)
        network_assign(unfinished);
    return unfinished;
}

static void round_up(json_t *config, const char *key) {
    cc_json_set_int(config, key, (cc_json_int(config, key, 0) + MIB - 1) / MIB * MIB);
}

int vm_run(struct arguments *arguments) {
    json_t *config cc_cleanup(cc_json_decref_p) = config_take(arguments);
    const char *output = take_option(arguments, "--output");
    int64_t nics = take_number(arguments, "--nics", 0, 1, 1);
    char directory[PATH_BYTES];
    if (take_flag(arguments, "--windows"))
        die("run: cocoon-qemu has no Windows guests; use a host with the cocoon CLI");
    if (take_flag(arguments, "--fc"))
        die("run: cocoon-qemu has no Firecracker; use the default backend, or a host with the cocoon CLI");
    cgroup_take_flags(config, arguments);
    config_take_sizes(config, arguments);
    mounts_take_flag(config, arguments);
    expect_words(arguments, 1, "vm run [flags] IMAGE");
    validate(config, nics);
    if (test_asks_for("small-disk"))
        cc_json_set_int(config, "storage", TEST_DISK_BYTES);
    round_up(config, "memory");
    round_up(config, "storage");
    config_set_image(config, arguments->words[0]);
    mounts_settle(config);
    mounts_check_paths(config);
    json_t *vm cc_cleanup(cc_json_decref_p) = reserve(config, platform_hypervisor(), nics);
    guest_dir(directory, vm);
    disk_create(directory, cc_json_int(config, "storage", 0));
    launch(vm, NULL);
    unfinished = NULL;
    vm_print(vm, VIEW_INSPECT, output);
    return 0;
}

static void take_new_size(json_t *config, const char *key, struct arguments *arguments, const char *flag) {
    int64_t bytes = take_size(arguments, flag, -1);
    if (bytes >= 0)
        cc_json_set_int(config, key, bytes);
}

/* A size whose flag is absent is left out of the config, so that the clone inherits it from the snapshot. */
static void take_new_sizes(json_t *config, struct arguments *arguments) {
    int64_t cpus = take_number(arguments, "--cpu", INT32_MIN, INT32_MAX, INT64_MIN);
    if (cpus != INT64_MIN)
        cc_json_set_int(config, "cpu", cpus);
    take_new_size(config, "memory", arguments, "--memory");
    take_new_size(config, "storage", arguments, "--storage");
}

static json_t *resume_copy(json_t *config, const json_t *snapshot, const char *files) {
    int64_t nics = cc_json_int(snapshot, "nics", 0);
    char directory[PATH_BYTES];
    platform_check(config, snapshot, files);
    validate(config, nics);
    mounts_settle(config);
    json_t *vm = reserve(config, cc_json_text(snapshot, "hypervisor"), nics);
    guest_dir(directory, vm);
    disk_clone(files, directory, sharing_for(vm));
    launch(vm, files);
    return vm;
}

/* Dies unless the snapshot's disk can be booted with this config. Returns whether the disk has to grow. */
static bool check_boot(const json_t *config, const json_t *snapshot, const char *files) {
    const char *hypervisor = cc_text_or(cc_json_text(snapshot, "hypervisor"), "cloud-hypervisor");
    if (!platform_uses_kvm(snapshot) && !cc_text_equal(hypervisor, HYPERVISOR_TCG))
        die("boot: the snapshot is of %s, and this host runs cocoon-qemu" KEPT, hypervisor);
    free(layer_digest(config));
    long long wanted = cc_json_int(config, "storage", 0), saved = disk_saved_bytes(files);
    if (wanted < saved)
        die("boot: a disk cannot shrink: --storage is %lld bytes, and the snapshot's disk has %lld" KEPT, wanted,
            saved);
    if (wanted > saved && !layer_extends_disk(config))
        die("boot: the guest was created by release 0.6.0 or earlier, and cannot extend its file system; keep its "
            "storage, or copy its files to a new guest" KEPT);
    return wanted > saved;
}

/* The guest keeps the snapshot's image, and with it the kernel and process 1. Its overlay refers to the files of that
 * image by their inode numbers, which differ in an image with another boot layer. */
static json_t *boot_copy(json_t *config, const json_t *snapshot, const char *files) {
    int64_t nics = cc_json_int(snapshot, "nics", 0);
    char directory[PATH_BYTES];
    validate(config, nics);
    round_up(config, "memory");
    round_up(config, "storage");
    bool grows = check_boot(config, snapshot, files);
    mounts_check(config);
    mounts_settle(config);
    disk_require_clone_space(files, run_dir(), grows ? SHARE_NOTHING : sharing_for(NULL));
    json_t *vm = reserve(config, platform_hypervisor(), nics);
    guest_dir(directory, vm);
    if (grows)
        disk_clone_larger(files, directory, cc_json_int(config, "storage", 0));
    else
        disk_clone(files, directory, sharing_for(vm));
    launch(vm, NULL);
    return vm;
}

int vm_clone(struct arguments *arguments) {
    json_t *config cc_cleanup(cc_json_decref_p) = config_take(arguments);
    const char *output = take_option(arguments, "--output");
    bool boots = take_flag(arguments, "--boot");
    char files[PATH_BYTES];
    cgroup_take_flags(config, arguments);
    sharing_take_flags(arguments, "copy");
    take_new_sizes(config, arguments);
    if (!boots &&
        (json_object_get(config, "cpu") || json_object_get(config, "memory") || json_object_get(config, "storage")))
        die("clone: --cpu, --memory and --storage need --boot, since a guest that resumes keeps its size");
    if (mounts_take_flag(config, arguments) && !boots)
        die("clone: --mounts needs --boot, since a guest that resumes keeps its mounts");
    json_t *snapshot cc_cleanup(cc_json_decref_p) = clone_source(arguments, files);
    settings_inherit(config, snapshot);
    layer_choose(config, files);
    json_t *vm cc_cleanup(cc_json_decref_p) = (boots ? boot_copy : resume_copy)(config, snapshot, files);
    unfinished = NULL;
    vm_print(vm, VIEW_INSPECT, output);
    return 0;
}
