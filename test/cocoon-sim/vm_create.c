/* `vm run` and `vm clone`, with the limits and the messages of the real CLI. */
#include "sim.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

/* A number that is 0 or absent is left out of the configuration. */
static void take_setting(json_t *config, const char *key, struct arguments *arguments, const char *flag, int64_t max) {
    int64_t value = take_number(arguments, flag, 0, max, 0);
    if (value)
        cc_json_set_int(config, key, value);
}

/* The configuration from the flags that run and clone have in common. */
static json_t *take_common(struct arguments *arguments) {
    json_t *config = config_take(arguments);
    take_setting(config, "cpu_weight", arguments, "--cpu-weight", 10000);
    take_setting(config, "cpu_quota_us", arguments, "--cpu-quota-us", INT32_MAX);
    take_setting(config, "cpu_period_us", arguments, "--cpu-period-us", INT32_MAX);
    take_setting(config, "queue_size", arguments, "--queue-size", INT32_MAX);
    take_setting(config, "disk_queue_size", arguments, "--disk-queue-size", INT32_MAX);
    return config;
}

static void validate(const json_t *config) {
    long long cpus = cc_json_int(config, "cpu", 0);
    int64_t cores;
    config_validate(config);
    if (!cc_parse_int64(env_or("COCOON_SIM_CPUS", "256"), 1, 4096, &cores))
        die("COCOON_SIM_CPUS: must be 1-4096");
    if (cpus > cores)
        die("requested %lld vCPUs exceeds host cores (%lld)", cpus, (long long)cores);
}

/* Validates, then reserves the name: a refused request leaves no record. */
static json_t *create(json_t *config, const char *hypervisor, int64_t nics) {
    validate(config);
    if (nics > 0)
        cc_json_set_text(config, "network", conflist_resolve(cc_json_text(config, "network")));
    json_t *vm = vm_reserve(config, hypervisor);
    fault_middle();
    cc_json_set_new(vm, "network_configs",
                    nics_new((int)nics, cc_json_text(vm, "id"), cc_json_text(config, "network")));
    return vm;
}

int vm_run(struct arguments *arguments) {
    json_t *config cc_cleanup(cc_json_decref_p) = take_common(arguments);
    const char *output = take_option(arguments, "--output");
    bool firecracker = take_flag(arguments, "--fc");
    int64_t nics = take_number(arguments, "--nics", 0, NICS_MAX, 1);
    const char *mounts = take_option(arguments, "--mounts");
    if (mounts)
        cc_json_set_new(config, "mounts", json_loads(mounts, 0, NULL));
    config_take_sizes(config, arguments);
    take_switch(config, "windows", arguments, "--windows");
    take_switch(config, "no_watchdog", arguments, "--no-watchdog");
    take_switch(config, "no_balloon", arguments, "--no-balloon");
    take_switch(config, "shared_memory", arguments, "--shared-memory");
    take_switch(config, "hugepages", arguments, "--hugepages");
    take_switch(config, "mergeable", arguments, "--mergeable");
    if (matches("[`$;|&(){}\\<>!'\"[:cntrl:]]", cc_text_or(take_option(arguments, "--password"), "")))
        die("--password contains unsafe shell or YAML characters");
    expect_words(arguments, 1, "vm run [flags] IMAGE");
    validate(config);
    if (firecracker && cc_json_bool(config, "windows"))
        die("--fc and --windows are mutually exclusive");
    config_set_image(config, arguments->words[0]);
    bool has_kernel = cc_text_equal(cc_json_text(config, "image_type"), "oci");
    if (firecracker && !has_kernel)
        die("--fc requires OCI images (direct kernel boot)");
    if (cc_json_bool(config, "windows") && has_kernel)
        die("--windows requires cloudimg (UEFI boot), got OCI direct boot image");
    json_t *vm cc_cleanup(cc_json_decref_p) = create(config, firecracker ? "firecracker" : profile_hypervisor(), nics);
    vm_save(vm, "created");
    guest_make_files(vm, 1);
    vm_boot(vm);
    fault_leave();
    vm_print(vm, VIEW_INSPECT, output);
    return 0;
}

const char *take_restore_mode(struct arguments *arguments) {
    const char *mode = take_option(arguments, "--restore-mode");
    if (mode && !matches("^(copy|ondemand|mmap)?$", mode))
        die("--restore-mode must be copy, ondemand or mmap, got \"%s\"", mode);
    return mode;
}

int vm_clone(struct arguments *arguments) {
    json_t *config cc_cleanup(cc_json_decref_p) = take_common(arguments);
    const char *mode = take_restore_mode(arguments), *output = take_option(arguments, "--output");
    int64_t nics = take_number(arguments, "--nics", 0, NICS_MAX, -1);
    bool pulls = take_flag(arguments, "--pull");
    char files[PATH_BYTES], directory[PATH_BYTES];
    json_t *snapshot cc_cleanup(cc_json_decref_p) = clone_source(arguments, files);
    const char *hypervisor = cc_text_or(cc_json_text(snapshot, "hypervisor"), "cloud-hypervisor");
    if (cc_text_equal(hypervisor, "firecracker") && (nics >= 0 || mode))
        die("clone: firecracker does not take --nics or --restore-mode");
    settings_inherit(config, snapshot);
    image_expect_base(snapshot, pulls);
    json_t *vm cc_cleanup(cc_json_decref_p) =
        create(config, hypervisor, nics >= 0 ? nics : cc_json_int(snapshot, "nics", 0));
    guest_dir(directory, vm);
    copy_files(files, directory);
    /* The envelope of --from-dir is no file of the guest. */
    path_of(files, "%s/snapshot.json", directory);
    unlink(files);
    console_make_nets(vm);
    vm_boot(vm);
    fault_leave();
    vm_print(vm, VIEW_CLONE, output);
    return 0;
}
