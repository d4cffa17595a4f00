#include "machine/platform.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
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
#include "machine/disk.h"
#include "machine/jail.h"
#include "machine/layer.h"
#include "store/store.h"

/* The version of launch.c's list of devices. A new list needs a new version, and the old one must stay resumable. */
#define DEVICES_VERSION 1
#define FIRMWARE_BYTES 65536
#define PROBE_STATUS 85 /* isa-debug-exit: 2 * 42 + 1 */
#define KEPT "; the snapshot is kept"
#define CPUINFO_LINE_BYTES 8192
/* The flags of /proc/cpuinfo that running code depends on. The others describe the host's kernel, microcode or power
 * management, and an update that drops one of them must not strand a snapshot. */
#define NEEDED_FEATURES                                                                                                \
    "^(pni|sse.*|ssse3|avx.*|amx_.*|xsave.*|xgetbv1|fma4?|f16c|xop|tbm|bmi[12]|abm|adx|popcnt|movbe|movdir.*|cx16|"    \
    "lahf_lm|v?aes|v?pclmulqdq|gfni|sha_ni|rdrand|rdseed|rdtscp|rdpid|clflushopt|clwb|clzero|serialize|waitpkg|rtm|"   \
    "pku|fsgsbase|smep|smap|umip|pcid|invpcid|pdpe1gb|la57|nx)$"

/* /dev/kvm may exist and still run nothing, as under some nested hypervisors. Returns NULL, or QEMU's messages. */
static const char *run_test_machine(void) {
    static const uint8_t reset_vector[16] = {0xB0, 42, 0xE6, 0xF4, 0xF4}; /* mov al, 42; out 0xF4, al; hlt */
    const char *const words[] = {"timeout",     "--signal=KILL",
                                 "20",          QEMU_PROGRAM,
                                 "-nodefaults", "-no-user-config",
                                 "-display",    "none",
                                 "-machine",    QEMU_MACHINE,
                                 "-accel",      "kvm",
                                 "-cpu",        platform_cpu(true, true),
                                 "-bios",       JAIL_PATH(3),
                                 "-device",     "isa-debug-exit,iobase=0xf4",
                                 NULL};
    int firmware cc_cleanup(cc_fd_close_p) = memfd_create("firmware", MFD_CLOEXEC);
    if (pwrite(firmware, reset_vector, sizeof reset_vector, FIRMWARE_BYTES - sizeof reset_vector) < 0)
        die("test KVM: %m");
    int messages[2];
    messages_open(messages);
    int status = child_wait(child_start(
        &(struct child){.words = words, .files = {-1, -1, messages[1], firmware}, .file_count = 4, .uses_kvm = true}));
    const char *failure = status == PROBE_STATUS ? NULL : messages_read(messages[0]);
    close(messages[0]);
    close(messages[1]);
    return failure;
}

static const char *device_obstacle(void) {
    const mode_t for_group = S_IRGRP | S_IWGRP, for_others = S_IROTH | S_IWOTH;
    struct stat device;
    if (stat("/dev/kvm", &device))
        return "/dev/kvm does not exist; enable virtualization in the firmware, or nested virtualization for this "
               "machine, and load kvm_intel or kvm_amd";
    if (geteuid() != 0)
        return "only root can test it; run cocoon-qemu as root";
    mode_t needed = device.st_gid != 0 ? for_group : for_others;
    if ((device.st_mode & needed) != needed)
        return "only its owner can open /dev/kvm, and QEMU runs unprivileged; run `groupadd -rf kvm && chgrp kvm "
               "/dev/kvm && chmod 660 /dev/kvm` as root";
    return NULL;
}

/* Success holds until the next boot. A failure may be temporary, and is not remembered. */
static const char *test_obstacle(void) {
    static char text[512];
    json_t *known cc_cleanup(cc_json_decref_p) = store_load("host", "kvm");
    json_t *now cc_cleanup(cc_json_decref_p) = json_pack("{s:s}", "boot_id", host_boot_id());
    if (json_equal(known, now))
        return NULL;
    const char *failure = run_test_machine();
    if (failure) {
        snprintf(text, sizeof text,
                 "a test machine did not run (%.300s); stop other hypervisors, or enable nested "
                 "virtualization for this machine",
                 failure);
        return text;
    }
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

/* Emulation offers x86-64-v2. `max` would differ between versions of QEMU. */
const char *platform_cpu(bool uses_kvm, bool hides_virtualization) {
    if (!uses_kvm)
        return "qemu64-v1,+ssse3,+sse4.1,+sse4.2,+popcnt,+rdrand";
    return hides_virtualization ? "host,-vmx,-svm" : "host";
}

static json_t *read_description(const char *files) {
    char path[PATH_BYTES];
    path_of(path, "%s/" PLATFORM_FILE, files);
    return read_json(path);
}

bool platform_hides_virtualization(const char *files) {
    json_t *saved cc_cleanup(cc_json_decref_p) = files ? read_description(files) : NULL;
    return !files || cc_json_bool(saved, HIDES_VIRTUALIZATION);
}

/* Vendor, family and model of the host's first CPU. */
static json_t *host_cpu(void) {
    int fd cc_cleanup(cc_fd_close_p) = open_file("/proc", "cpuinfo", O_RDONLY);
    json_t *values = json_array();
    for (char line[256]; read_line(fd, line, sizeof line) && *line;)
        if (matches("^(vendor_id|cpu family|model)\t*: ", line))
            json_array_append_new(values, json_string(strchr(line, ':') + 2));
    return values;
}

/* An object with a key for each of the host's NEEDED_FEATURES. */
static json_t *host_features(void) {
    int fd cc_cleanup(cc_fd_close_p) = open_file("/proc", "cpuinfo", O_RDONLY);
    json_t *features = json_object();
    for (char line[CPUINFO_LINE_BYTES]; read_line(fd, line, sizeof line) && *line;)
        for (char *rest = matches("^flags\t*: ", line) ? line : NULL, *word; (word = strsep(&rest, " "));)
            if (matches(NEEDED_FEATURES, word))
                cc_json_set_bool(features, word, true);
    return features;
}

/* QEMU would resume such a guest, which then crashes at its next use of the feature. */
static void check_features(const json_t *saved) {
    json_t *own cc_cleanup(cc_json_decref_p) = host_features(), *value;
    const char *name;
    json_object_foreach (json_object_get(saved, "cpu_features"), name, value)
        if (!json_object_get(own, name))
            die("resume: the snapshot needs the CPU feature %.40s, which this host lacks; enable it in the firmware or "
                "kernel, or use another host" KEPT,
                name);
}

/* What must be equal. Earlier releases compare these keys too, so their values must stay. */
static json_t *describe(const json_t *config, bool uses_kvm, json_int_t nics) {
    char *disk cc_cleanup(cc_free_p) = layer_digest(config);
    return json_pack("{s:s,s:i,s:s,s:s,s:s,s:o*,s:I,s:I,s:I,s:s}", "runtime", "cocoon-qemu", "devices", DEVICES_VERSION,
                     "accelerator", uses_kvm ? "kvm" : "tcg", "machine", QEMU_MACHINE, "cpu",
                     platform_cpu(uses_kvm, false), "host_cpu", uses_kvm ? host_cpu() : NULL, "vcpus",
                     (json_int_t)cc_json_int(config, "cpu", 0), "memory", (json_int_t)cc_json_int(config, "memory", 0),
                     "nics", nics, "disk_digest", disk);
}

void platform_save(const json_t *vm, const char *files) {
    json_t *machine cc_cleanup(cc_json_decref_p) =
        describe(cc_json_member(vm, "config"), platform_uses_kvm(vm),
                 (json_int_t)json_array_size(cc_json_member(vm, "network_configs")));
    if (platform_uses_kvm(vm)) {
        cc_json_set_new(machine, "cpu_features", host_features());
        cc_json_set_bool(machine, HIDES_VIRTUALIZATION,
                         cc_json_bool(cc_json_member(vm, store_name()), HIDES_VIRTUALIZATION));
    }
    char *text cc_cleanup(cc_free_p) = cc_json_dump(machine);
    int fd cc_cleanup(cc_fd_close_p) = open_file(files, PLATFORM_FILE, O_WRONLY | O_CREAT | O_EXCL);
    if (!write_all(fd, text, strlen(text)))
        die("write %s/" PLATFORM_FILE ": %m", files);
}

static void check_size(const char *files, const char *name, int64_t min, int64_t max) {
    int fd cc_cleanup(cc_fd_close_p) = open_file(files, name, O_RDONLY);
    long long size = file_size(fd);
    if (size < min || size > max)
        die("resume: %s is damaged: it has %lld bytes" KEPT, name, size);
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
    json_t *own cc_cleanup(cc_json_decref_p) = describe(config, uses_kvm, cc_json_int(snapshot, "nics", 0));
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
    if (uses_kvm)
        check_features(saved);
    int64_t memory = cc_json_int(config, "memory", 0), storage = cc_json_int(config, "storage", 0);
    check_size(files, MEMORY_FILE, memory, memory);
    check_size(files, DISK_FILE, storage, storage);
    check_size(files, DEVICES_FILE, 1, DEVICES_BYTES_MAX);
}
