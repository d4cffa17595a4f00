#include "machine/platform.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/monitor.h"
#include "host/process.h"
#include "host/sockets.h"
#include "host/util.h"
#include "machine/child.h"
#include "machine/cpuid.h"
#include "machine/disk.h"
#include "machine/kvm_probe.h"
#include "machine/layer.h"
#include "machine/mounts.h"
#include "machine/program.h"
#include "machine/saved_file.h"
#include "machine/test_machine.h"
#include "meta/traits.h"
#include "store/store.h"

/* The version of launch.c's list of devices. A new list needs a new version, and the old one must stay resumable. */
#define DEVICES_VERSION 1
#define PINNED_DEVICES_VERSION 2
#define MOUNTS_DEVICES_OFFSET 2 /* is added to either for a guest with mounts */
/* Keys of PLATFORM_FILE, and of the private part of a VM's record. */
#define MACHINE "machine"
#define CPU_MODEL "cpu_model"
#define HIDES_VIRTUALIZATION "hides_virtualization"
#define ONE_CORE "one_core_per_socket"
#define HAS_BOOTED "has_booted" /* only in the file */
#define IS_PINNED "is_pinned"   /* only in the record */
/* The default, and the type of each guest whose record names none. */
#define FIRST_MACHINE "pc-q35-7.2"
/* A snapshot must not add options, or choose the devices of another board or an older type. */
#define MACHINE_PATTERN "^pc-q35-(7\\.2|([89]|[1-9][0-9])\\.[0-9]{1,2})$"
#define MACHINE_RULE FIRST_MACHINE " or a later version of it"
#define MACHINES_WITHOUT_USO "^pc-q35-(7\\.2|8\\.[01])$"
#define HOST_CPU_WITHOUT_VIRTUALIZATION "host,-vmx,-svm"
#define EMULATION "tcg,tb-size=256"
#define KEPT "; the snapshot is kept"

static const char *boot_machine(void) {
    const char *machine = env_or("COCOON_QEMU_MACHINE", FIRST_MACHINE);
    if (!matches(MACHINE_PATTERN, machine))
        die("COCOON_QEMU_MACHINE=\"%s\": must be " MACHINE_RULE, machine);
    return machine;
}

/* A pinned snapshot stores CC_TRAIT_HARDWARE in place of its machine type. Release 0.6.0 reports that value as a trait
 * that it lacks, so the operator moves a pod that was scheduled to such a host. */
static bool is_pinned(const json_t *saved) {
    return cc_text_equal(cc_json_text(saved, MACHINE), CC_TRAIT_HARDWARE);
}

static const char *saved_machine(const json_t *saved) {
    const char *key = is_pinned(saved) ? PLATFORM_PINNED_MACHINE : MACHINE;
    const char *machine = cc_text_or(cc_json_text(saved, key), "");
    char quoted[128] = "";
    if (matches(MACHINE_PATTERN, machine))
        return machine;
    json_dumpb(json_object_get(saved, key), quoted, sizeof quoted - 1, JSON_ENCODE_ANY | JSON_ENSURE_ASCII);
    die("resume: the snapshot's machine is %s, and must be " MACHINE_RULE KEPT, cc_text_or(quoted, "missing"));
}

static const char *saved_model(const json_t *saved) {
    const char *model = cc_text_or(cc_json_text(saved, CPU_MODEL), "");
    if (*model && !matches(CPU_MODEL_PATTERN, model))
        die("resume: the snapshot's " CPU_MODEL " must be " CPU_MODEL_RULE KEPT);
    return model;
}

/* What QEMU prints for an option, in static storage. value: may be NULL. may_fail: returns NULL instead of dying. */
static char *ask_qemu(const char *option, const char *value, bool may_fail) {
    static char text[32768];
    int output cc_cleanup(cc_fd_close_p) = memfd_create("output", MFD_CLOEXEC);
    const char *failure = child_run((struct child){
        .words = (const char *const[]){QEMU_PROGRAM, option, value, NULL}, .files = {-1, output}, .file_count = 2});
    ssize_t got = pread(output, text, sizeof text - 1, 0);
    if ((failure || got <= 0) && may_fail)
        return NULL;
    if (failure || got <= 0)
        die("run QEMU: %s", cc_text_or(failure, "no output"));
    text[got] = '\0';
    return text;
}

static bool has_machine(const char *machine) {
    char *line cc_cleanup(cc_free_p) = cc_xasprintf("\n%s ", machine);
    return strstr(ask_qemu("-machine", "help", false), line) != NULL;
}

json_t *platform_machines(void) {
    char *rest = ask_qemu("-machine", "help", true);
    json_t *machines = rest ? json_object() : NULL;
    for (char *line; (line = strsep(&rest, "\n"));) {
        line[strcspn(line, " ")] = '\0';
        if (matches(MACHINE_PATTERN, line))
            cc_json_set_bool(machines, line, true);
    }
    return machines;
}

const char *platform_test_qemu(void) {
    static char version[256];
    if (!has_machine(boot_machine()))
        die("this host's QEMU lacks the machine type %s; set COCOON_QEMU_MACHINE to one that it has", boot_machine());
    char *text = ask_qemu("-version", NULL, false);
    text[strcspn(text, "\n")] = '\0';
    snprintf(version, sizeof version, "%.255s", text + strcspn(text, "0123456789"));
    return version;
}

static const char *device_obstacle(void) {
    if (access("/dev/kvm", F_OK))
        return "/dev/kvm does not exist; enable virtualization in the firmware, or nested virtualization for this "
               "machine, and load kvm_intel or kvm_amd";
    if (geteuid() != 0)
        return "only root can test it; run cocoon-qemu as root";
    return NULL;
}

/* /dev/kvm may exist and still run nothing, as under some nested hypervisors. Success holds until the next boot. A
 * failure may be temporary, and is not remembered. */
static const char *test_obstacle(void) {
    static char text[512];
    json_t *known cc_cleanup(cc_json_decref_p) = store_load("host", "kvm");
    json_t *now cc_cleanup(cc_json_decref_p) = json_pack("{s:s}", "boot_id", host_boot_id());
    if (json_equal(known, now))
        return NULL;
    const char *failure = test_machine_run(boot_machine(), HOST_CPU_WITHOUT_VIRTUALIZATION, "");
    if (failure) {
        snprintf(text, sizeof text,
                 "a test machine did not run (%.300s); stop other hypervisors, or enable nested "
                 "virtualization for this machine",
                 failure);
        return text;
    }
    if (kvm_only_interprets())
        return "/dev/kvm does not run a guest's kernel on the processor, as under PVM; use a machine with VT-x or "
               "AMD-V";
    if (access(root_dir(), F_OK) == 0) /* `version` creates no installation */
        store_save("host", "kvm", now);
    return NULL;
}

const char *platform_kvm_obstacle(void) {
    const char *wanted = env_or("COCOON_QEMU_ACCELERATOR", "");
    if (!matches("^(kvm|tcg)?$", wanted))
        die("COCOON_QEMU_ACCELERATOR=\"%s\": must be kvm, tcg or empty", wanted);
    if (*wanted)
        return cc_text_equal(wanted, "kvm") ? NULL : "COCOON_QEMU_ACCELERATOR is tcg; unset it";
    const char *obstacle = device_obstacle();
    return obstacle ? obstacle : test_obstacle();
}

const char *platform_hypervisor(void) {
    return platform_kvm_obstacle() ? HYPERVISOR_TCG : HYPERVISOR_KVM;
}

bool platform_uses_kvm(const json_t *record) {
    return cc_text_equal(cc_json_text(record, "hypervisor"), HYPERVISOR_KVM);
}

bool platform_may_nest(const json_t *vm) {
    const json_t *process = cc_json_member(vm, store_name());
    return platform_uses_kvm(vm) && !cc_json_bool(process, HIDES_VIRTUALIZATION) &&
           !*cc_text_or(cc_json_text(process, CPU_MODEL), "");
}

/* Emulated vCPUs that run in parallel crash QEMU or the guest. While one moves a PCI device, as in every boot, the
 * others use the old memory map. While one patches the kernel's code, the others may run a translation of the old code.
 * With one thread, no other vCPU runs meanwhile. */
const char *platform_accelerator(const json_t *vm) {
    if (platform_uses_kvm(vm))
        return "kvm";
    return cc_json_int(cc_json_member(vm, "config"), "cpu", 0) > 1 ? EMULATION ",thread=single" : EMULATION;
}

/* Emulation offers x86-64-v2. `max` would differ between versions of QEMU. */
char *platform_cpu(bool uses_kvm, const struct hardware *hardware) {
    if (!uses_kvm)
        return cc_xstrdup("qemu64-v1,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand");
    if (hardware->cpuid)
        return cpuid_option(hardware->cpuid);
    if (!*hardware->cpu_model)
        return cc_xstrdup(hardware->hides_virtualization ? HOST_CPU_WITHOUT_VIRTUALIZATION : "host");
    /* Without `enforce`, QEMU leaves out what the host lacks. */
    return cc_xasprintf("%s,enforce,-vmx,-svm", hardware->cpu_model);
}

/* QEMU offers UDP segmentation offload only if the host's tap has it, from Linux 6.2 on, and does not load a guest that
 * uses it elsewhere. Older machine types never have it, and an older QEMU lacks the properties. */
const char *hardware_nic_options(const struct hardware *hardware) {
    return hardware->is_pinned && !matches(MACHINES_WITHOUT_USO, hardware->machine)
               ? ",host_uso=off,guest_uso4=off,guest_uso6=off"
               : "";
}

void hardware_done(struct hardware *hardware) {
    json_decref(hardware->cpuid);
}

static json_t *read_description(const char *files) {
    char path[PATH_BYTES];
    path_of(path, "%s/" PLATFORM_FILE, files);
    return read_json(path);
}

static size_t count_nics(const json_t *vm) {
    return json_array_size(cc_json_member(vm, "network_configs"));
}

/* A guest is pinned only if that changes its hardware, so that earlier releases can resume all others. */
static struct hardware choose_hardware(bool uses_kvm, size_t nics) {
    struct hardware hardware = {.hides_virtualization = true};
    snprintf(hardware.machine, sizeof hardware.machine, "%s", boot_machine());
    snprintf(hardware.cpu_model, sizeof hardware.cpu_model, "%s", cpu_boot_model());
    if (uses_kvm && !*hardware.cpu_model && !(hardware.cpuid = cpuid_of_host()))
        die("launch: QEMU did not describe this host's CPU; run `cocoon-qemu version` to test KVM");
    hardware.is_pinned = hardware.cpuid || (nics > 0 && !matches(MACHINES_WITHOUT_USO, hardware.machine));
    /* The guest may move to any host with this vendor and model, so its own host's features do not decide. */
    hardware.has_one_core_per_socket = uses_kvm && *hardware.cpu_model && !cpu_is_intel();
    return hardware;
}

const char *hardware_topology(const struct hardware *hardware) {
    return hardware->has_one_core_per_socket ? CPUID_ONE_CORE : cpuid_topology(hardware->cpuid);
}

/* As for KVM itself, only success is remembered, until the host boots again. */
const char *platform_cpu_obstacle(void) {
    static char text[512];
    struct hardware hardware cc_cleanup(hardware_done) = choose_hardware(true, 0);
    char *cpu cc_cleanup(cc_free_p) = platform_cpu(true, &hardware);
    json_t *known cc_cleanup(cc_json_decref_p) = store_load("host", "cpu");
    json_t *now cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:s}", "boot_id", host_boot_id(), MACHINE, hardware.machine, "cpu", cpu);
    if (json_equal(known, now))
        return NULL;
    const char *failure = test_machine_run(hardware.machine, cpu, hardware_topology(&hardware));
    if (!failure && access(root_dir(), F_OK) == 0)
        store_save("host", "cpu", now);
    snprintf(text, sizeof text, "a test machine with the guests' CPU did not run (%.300s)", cc_text_or(failure, ""));
    return failure ? text : NULL;
}

static bool has_cpuid(const json_t *saved, bool uses_kvm) {
    return uses_kvm && is_pinned(saved) && !*saved_model(saved);
}

struct hardware platform_hardware(const json_t *vm, const char *files) {
    if (!files)
        return choose_hardware(platform_uses_kvm(vm), count_nics(vm));
    json_t *saved cc_cleanup(cc_json_decref_p) = read_description(files);
    struct hardware hardware = {.hides_virtualization = cc_json_bool(saved, HIDES_VIRTUALIZATION),
                                .is_pinned = is_pinned(saved),
                                .has_one_core_per_socket = cc_json_bool(saved, ONE_CORE),
                                .has_booted = cc_json_bool(saved, HAS_BOOTED)};
    snprintf(hardware.machine, sizeof hardware.machine, "%s", saved_machine(saved));
    snprintf(hardware.cpu_model, sizeof hardware.cpu_model, "%s", saved_model(saved));
    /* The CPU is checked again here, because the directory of `clone --from-dir` may have changed since
     * platform_check. */
    if (has_cpuid(saved, platform_uses_kvm(vm))) {
        hardware.cpuid = json_incref(json_object_get(saved, PLATFORM_CPUID));
        cpuid_check(hardware.cpuid);
    }
    return hardware;
}

/* After a downgrade, release 0.6.0 saves a running guest with only the keys that it knows. It can resume that snapshot,
 * since the CPU `host` and a NIC with USO have every feature that the guest uses. */
void platform_record(json_t *vm, const struct hardware *hardware) {
    json_t *process = cc_json_member(vm, store_name());
    cc_json_set_text(process, MACHINE, hardware->machine);
    if (platform_uses_kvm(vm))
        cc_json_set_text_nonempty(process, CPU_MODEL, hardware->cpu_model);
    cc_json_set_bool(process, HIDES_VIRTUALIZATION, hardware->hides_virtualization || hardware->is_pinned);
    cc_json_set_bool(process, IS_PINNED, hardware->is_pinned);
    if (hardware->has_one_core_per_socket)
        cc_json_set_bool(process, ONE_CORE, true);
    else
        json_object_del(process, ONE_CORE);
    if (hardware->cpuid)
        json_object_set(process, PLATFORM_CPUID, hardware->cpuid);
}

/* QEMU would resume such a guest, which then crashes at its next use of the feature. */
static void check_features(const json_t *saved) {
    json_t *own cc_cleanup(cc_json_decref_p) = cpu_features(), *value;
    const char *name;
    json_object_foreach (json_object_get(saved, "cpu_features"), name, value)
        if (!json_object_get(own, name))
            die("resume: the snapshot needs the CPU feature %.40s, which this host lacks; enable it in the firmware or "
                "kernel, or use another host" KEPT,
                name);
}

/* What must be equal. Earlier releases compare these keys too, so their values must stay. They refuse a guest with a
 * named model by its `cpu`. Of the host's CPU, such a guest sees only the vendor. */
static json_t *describe(const json_t *config, bool uses_kvm, const char *model, json_int_t nics, bool pinned) {
    json_t *host = uses_kvm ? cpu_identity() : NULL;
    while (*model && json_array_size(host) > 1)
        json_array_remove(host, 1);
    char *disk cc_cleanup(cc_free_p) = layer_digest(config);
    char *cpu cc_cleanup(cc_free_p) = platform_cpu(uses_kvm, &(struct hardware){0});
    json_t *mounts = mounts_digests(config);
    int devices = (pinned ? PINNED_DEVICES_VERSION : DEVICES_VERSION) + (mounts ? MOUNTS_DEVICES_OFFSET : 0);
    return json_pack("{s:s,s:i,s:s,s:s,s:o*,s:I,s:I,s:I,s:s,s:o*}", "runtime", "cocoon-qemu", "devices", devices,
                     "accelerator", uses_kvm ? "kvm" : "tcg", "cpu", cc_text_or(model, cpu), "host_cpu", host, "vcpus",
                     (json_int_t)cc_json_int(config, "cpu", 0), "memory", (json_int_t)cc_json_int(config, "memory", 0),
                     "nics", nics, "disk_digest", disk, PLATFORM_MOUNTS, mounts);
}

void platform_save(const json_t *vm, const char *files, bool has_booted) {
    const json_t *process = cc_json_member(vm, store_name());
    const char *model = cc_text_or(cc_json_text(process, CPU_MODEL), "");
    bool pinned = cc_json_bool(process, IS_PINNED);
    json_t *machine cc_cleanup(cc_json_decref_p) =
        describe(cc_json_member(vm, "config"), platform_uses_kvm(vm), model, (json_int_t)count_nics(vm), pinned);
    cc_json_set_text_nonempty(machine, CPU_MODEL, model);
    cc_json_set_bool(machine, HAS_BOOTED, has_booted);
    cc_json_set_text(machine, pinned ? PLATFORM_PINNED_MACHINE : MACHINE,
                     cc_text_or(cc_json_text(process, MACHINE), FIRST_MACHINE));
    if (cc_json_bool(process, ONE_CORE))
        cc_json_set_bool(machine, ONE_CORE, true);
    if (pinned)
        cc_json_set_text(machine, MACHINE, CC_TRAIT_HARDWARE);
    if (json_object_get(process, PLATFORM_CPUID)) {
        json_object_set(machine, PLATFORM_CPUID, json_object_get(process, PLATFORM_CPUID));
    } else if (platform_uses_kvm(vm) && !*model) {
        cc_json_set_new(machine, "cpu_features", cpu_features());
        cc_json_set_bool(machine, HIDES_VIRTUALIZATION, cc_json_bool(process, HIDES_VIRTUALIZATION));
    }
    char *text cc_cleanup(cc_free_p) = cc_json_dump(machine);
    int fd cc_cleanup(cc_fd_close_p) = open_file(files, PLATFORM_FILE, O_WRONLY | O_CREAT | O_EXCL);
    if (!write_all(fd, text, strlen(text)))
        die("write %s/" PLATFORM_FILE ": %m", files);
}

static void check_size(const char *files, const char *name, int64_t min, int64_t max) {
    struct cc_layered_file file cc_cleanup(cc_layered_close) = saved_open(files, name);
    long long size = file.extents.file_bytes;
    if (size < min || size > max)
        die("resume: %s is damaged: it has %lld bytes" KEPT, name, size);
}

/* Asking takes a process, so the type that new guests boot with is assumed to exist. */
static void check_machine(const char *machine) {
    if (!cc_text_equal(machine, env_or("COCOON_QEMU_MACHINE", FIRST_MACHINE)) && !has_machine(machine))
        die("resume: the snapshot's machine is \"%s\", which this host's QEMU lacks; use a host with a QEMU that has "
            "it" KEPT,
            machine);
}

void platform_check(const json_t *config, const json_t *snapshot, const char *files) {
    const char *hypervisor = cc_text_or(cc_json_text(snapshot, "hypervisor"), "cloud-hypervisor"), *key;
    bool uses_kvm = platform_uses_kvm(snapshot);
    const char *obstacle = uses_kvm ? platform_kvm_obstacle() : NULL;
    if (!uses_kvm && !cc_text_equal(hypervisor, HYPERVISOR_TCG))
        die("resume: the snapshot is of %s, and this host runs cocoon-qemu; use a host with the cocoon CLI" KEPT,
            hypervisor);
    if (obstacle)
        die("resume: the snapshot needs KVM, and this host emulates: %s" KEPT, obstacle);
    check_size(files, PLATFORM_FILE, 1, JSON_FILE_BYTES_MAX);
    json_t *saved cc_cleanup(cc_json_decref_p) = read_description(files), *value;
    json_t *own cc_cleanup(cc_json_decref_p) = describe(config, uses_kvm, uses_kvm ? saved_model(saved) : "",
                                                        cc_json_int(snapshot, "nics", 0), is_pinned(saved));
    json_object_foreach (own, key, value) {
        if (json_equal(json_object_get(saved, key), value))
            continue;
        char then[128] = "", now[128] = "";
        json_dumpb(json_object_get(saved, key), then, sizeof then - 1, JSON_ENCODE_ANY);
        json_dumpb(value, now, sizeof now - 1, JSON_ENCODE_ANY);
        die("resume: the snapshot's %s is %s, and this host's is %s; use a host with the same %s" KEPT, key,
            cc_text_or(then, "missing"), now,
            cc_text_equal(key, "disk_digest") ? "versions of tar2sqfs and liblz4" : "CPU and release of cocoon-qemu");
    }
    mounts_check(config);
    check_machine(saved_machine(saved));
    if (has_cpuid(saved, uses_kvm))
        cpuid_check(json_object_get(saved, PLATFORM_CPUID));
    else if (uses_kvm)
        check_features(saved);
    int64_t memory = cc_json_int(config, "memory", 0), storage = cc_json_int(config, "storage", 0);
    check_size(files, MEMORY_FILE, memory, memory);
    check_size(files, DISK_FILE, storage, storage);
    check_size(files, DEVICES_FILE, 1, DEVICES_BYTES_MAX);
}
