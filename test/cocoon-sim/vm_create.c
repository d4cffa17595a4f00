/* `vm run` and `vm clone`, with the limits and the messages of the real CLI. */
#include "sim.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define MEMORY_MIN (INT64_C(512) << 20)
#define STORAGE_MIN (INT64_C(10) << 30)
#define NAME_PATTERN "^[a-zA-Z0-9][a-zA-Z0-9._-]{0,62}$"

/* "1G" means 2^30 here, as cocoon reads it; plain digits are bytes. */
static int64_t take_size(struct arguments *arguments, const char *flag, int64_t fallback) {
    static const char units[] = "KMGT";
    const char *text = take_option(arguments, flag);
    if (!text)
        return fallback;
    char *digits cc_cleanup(cc_free_p) = cc_xstrdup(text);
    size_t length = strlen(digits);
    const char *unit = length ? strchr(units, digits[length - 1]) : NULL;
    int shift = unit ? 10 * (int)(unit - units + 1) : 0;
    if (unit)
        digits[length - 1] = '\0';
    int64_t value;
    if (!cc_parse_int64(digits, 0, INT64_MAX >> shift, &value))
        die("invalid %s \"%s\": invalid size: '%s'", flag, text, text);
    return value << shift;
}

/* A number that is 0 or absent is left out of the configuration. */
static void take_setting(json_t *config, const char *key, struct arguments *arguments, const char *flag, int64_t max) {
    int64_t value = take_number(arguments, flag, 0, max, 0);
    if (value)
        cc_json_set_int(config, key, value);
}

static void take_switch(json_t *config, const char *key, struct arguments *arguments, const char *flag) {
    if (take_flag(arguments, flag))
        cc_json_set_bool(config, key, true);
}

/* The configuration from the flags that run and clone have in common. */
static json_t *take_common(struct arguments *arguments) {
    json_t *config = json_object();
    const char *network = take_option(arguments, "--network");
    cc_json_set_text(config, "name", cc_text_or(take_option(arguments, "--name"), "unnamed"));
    if (!cc_text_is_empty(network))
        cc_json_set_text(config, "network", network);
    take_setting(config, "cpu_weight", arguments, "--cpu-weight", 10000);
    take_setting(config, "cpu_quota_us", arguments, "--cpu-quota-us", INT32_MAX);
    take_setting(config, "cpu_period_us", arguments, "--cpu-period-us", INT32_MAX);
    take_setting(config, "queue_size", arguments, "--queue-size", INT32_MAX);
    take_setting(config, "disk_queue_size", arguments, "--disk-queue-size", INT32_MAX);
    take_switch(config, "no_direct_io", arguments, "--no-direct-io");
    return config;
}

static void validate(const json_t *config) {
    const char *name = cc_json_text(config, "name");
    long long cpus = cc_json_int(config, "cpu", 0), memory = cc_json_int(config, "memory", 0),
              storage = cc_json_int(config, "storage", 0);
    int64_t cores;
    if (!matches(NAME_PATTERN, name))
        die("vm name \"%s\" is invalid: must match %s (max 63 chars)", name, NAME_PATTERN);
    if (cpus < 1)
        die("--cpu must be at least 1, got %lld", cpus);
    if (memory < MEMORY_MIN)
        die("--memory must be at least 512M, got %lld", memory);
    if (storage < STORAGE_MIN)
        die("--storage must be at least 10G, got %lld", storage);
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
    json_t *vm = vm_reserve(cc_json_text(config, "name"));
    fault_middle();
    cc_json_set_text(vm, "hypervisor", hypervisor);
    json_object_set(vm, "config", config);
    cc_json_set_new(vm, "network_configs",
                    nics_new((int)nics, cc_json_text(vm, "id"), cc_json_text(config, "network")));
    return vm;
}

int vm_run(struct arguments *arguments) {
    json_t *config cc_cleanup(cc_json_decref_p) = take_common(arguments);
    const char *output = take_option(arguments, "--output");
    bool firecracker = take_flag(arguments, "--fc");
    int64_t nics = take_number(arguments, "--nics", 0, NICS_MAX, 1);
    cc_json_set_int(config, "cpu", take_number(arguments, "--cpu", INT32_MIN, INT32_MAX, 2));
    cc_json_set_int(config, "memory", take_size(arguments, "--memory", INT64_C(1) << 30));
    cc_json_set_int(config, "storage", take_size(arguments, "--storage", STORAGE_MIN));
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
    json_t *image cc_cleanup(cc_json_decref_p) = store_resolve("images", arguments->words[0]);
    if (!image)
        die("image \"%s\": not found in any backend", arguments->words[0]);
    bool has_kernel = cc_text_equal(cc_json_text(image, "type"), "oci");
    if (firecracker && !has_kernel)
        die("--fc requires OCI images (direct kernel boot)");
    if (cc_json_bool(config, "windows") && has_kernel)
        die("--windows requires cloudimg (UEFI boot), got OCI direct boot image");
    cc_json_set_text(config, "image", arguments->words[0]);
    cc_json_set_text(config, "image_digest", cc_json_text(image, "id"));
    cc_json_set_text(config, "image_type", cc_json_text(image, "type"));
    json_t *vm cc_cleanup(cc_json_decref_p) = create(config, firecracker ? "firecracker" : "cloud-hypervisor", nics);
    vm_save(vm, "created");
    guest_make_files(vm, 1);
    vm_boot(vm);
    fault_leave();
    vm_print(vm, VIEW_INSPECT, output);
    return 0;
}

/* The source of a clone: a finished snapshot, or a directory with snapshot.json. Gives its record and its files. */
static json_t *clone_source(const char *from_dir, const struct arguments *arguments, char files[PATH_BYTES]) {
    if (from_dir) {
        path_of(files, "%s/snapshot.json", from_dir);
        json_t *envelope cc_cleanup(cc_json_decref_p) = json_load_file(files, 0, NULL);
        if (!envelope || cc_json_int(envelope, "version", 0) != 1)
            die("clone: %s is missing or not version 1", files);
        path_of(files, "%s", from_dir);
        return json_incref(json_object_get(envelope, "config"));
    }
    json_t *snapshot = store_resolve("snapshots", arguments->words[0]);
    if (!snapshot || cc_json_bool(snapshot, "pending"))
        die("clone: snapshot not found");
    snapshot_dir(files, snapshot);
    return snapshot;
}

const char *take_restore_mode(struct arguments *arguments) {
    const char *mode = take_option(arguments, "--restore-mode");
    if (mode && !matches("^(copy|ondemand|mmap)?$", mode))
        die("--restore-mode must be copy, ondemand or mmap, got \"%s\"", mode);
    return mode;
}

int vm_clone(struct arguments *arguments) {
    json_t *config cc_cleanup(cc_json_decref_p) = take_common(arguments);
    const char *from_dir = take_option(arguments, "--from-dir"), *mode = take_restore_mode(arguments),
               *output = take_option(arguments, "--output");
    int64_t nics = take_number(arguments, "--nics", 0, NICS_MAX, -1);
    bool pulls = take_flag(arguments, "--pull");
    expect_words(arguments, from_dir ? 0 : 1, "vm clone [flags] SNAPSHOT | --from-dir DIR");
    char files[PATH_BYTES], directory[PATH_BYTES];
    json_t *snapshot cc_cleanup(cc_json_decref_p) = clone_source(from_dir, arguments, files);
    const char *hypervisor = cc_text_or(cc_json_text(snapshot, "hypervisor"), "cloud-hypervisor");
    if (cc_text_equal(hypervisor, "firecracker") && (nics >= 0 || mode))
        die("clone: firecracker does not take --nics or --restore-mode");
    settings_inherit(config, snapshot);
    image_expect_base(snapshot, pulls);
    json_t *vm cc_cleanup(cc_json_decref_p) =
        create(config, hypervisor, nics >= 0 ? nics : cc_json_int(snapshot, "nics", 0));
    guest_dir(directory, vm);
    copy_files(files, directory);
    if (from_dir) {
        /* The envelope describes the directory; it is no file of the guest. */
        path_of(files, "%s/snapshot.json", directory);
        unlink(files);
    }
    console_make_nets(vm);
    vm_boot(vm);
    fault_leave();
    vm_print(vm, VIEW_CLONE, output);
    return 0;
}
