#include "machine/traits.h"

#include <fcntl.h>
#include <string.h>
#include <sys/utsname.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "host/files.h"
#include "host/sockets.h"
#include "machine/cpuid.h"
#include "machine/platform.h"
#include "meta/mounts.h"
#include "meta/traits.h"

#define KEYS_MAX 300 /* of features, models or machine types */
#define KIND_DIGITS 12

/* What is no valid label is left out, for hosts and snapshots alike. */
static void add(char **list, const char *prefix, const char *name) {
    char *trait cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", prefix, cc_text_or(name, ""));
    if (cc_text_is_empty(name) || !cc_name_is_label_value(trait))
        return;
    char *before cc_cleanup(cc_free_p) = *list;
    *list = cc_xasprintf("%s,%s", before, trait);
}

/* Adds a trait for each key of the object whose value is true. */
static void add_keys(char **list, const char *prefix, json_t *object) {
    void *at = json_object_iter(object);
    for (int i = 0; at && i < KEYS_MAX; i++, at = json_object_iter_next(object, at))
        if (json_is_true(json_object_iter_value(at)))
            add(list, prefix, json_object_iter_key(at));
}

static const char *part(const json_t *identity, size_t index) {
    return cc_text_or(json_string_value(json_array_get(identity, index)), "");
}

static void add_host_cpu(char **list, const json_t *identity, json_t *features, json_t *cpuid) {
    char *name cc_cleanup(cc_free_p) =
        cc_xasprintf("%s-%s-%s", part(identity, 0), part(identity, 1), part(identity, 2));
    add(list, CC_TRAIT_CPU, name);
    add_keys(list, CC_TRAIT_FEATURE, features);
    add_keys(list, CC_TRAIT_CPUID, cpuid);
}

/* The kind is a digest of the traits, the kernel's release and the state of Hyper-Threading. Whether QEMU loads a
 * snapshot of 0.6.0 depends on all three, since Hyper-Threading halves the performance counters of older processors. */
static void add_kind(char **list) {
    struct utsname system = {0};
    char threads[32] = "", digest[CC_SHA256_HEX_BYTES];
    int fd cc_cleanup(cc_fd_close_p) = open("/sys/devices/system/cpu/smt/active", O_RDONLY | O_CLOEXEC);
    uname(&system);
    char *facts cc_cleanup(cc_free_p) =
        cc_xasprintf("%s %s %s", *list, system.release, read_line(fd, threads, sizeof threads) ? threads : "");
    cc_sha256_hex_of(facts, strlen(facts), digest);
    digest[KIND_DIGITS] = '\0';
    add(list, CC_TRAIT_KIND, digest);
}

char *traits_of_host(bool has_kvm) {
    json_t *machines cc_cleanup(cc_json_decref_p) = platform_machines();
    json_t *models cc_cleanup(cc_json_decref_p) = has_kvm ? cpu_usable_models() : NULL;
    json_t *cpuid cc_cleanup(cc_json_decref_p) = models ? cpuid_of_host() : NULL;
    if (!machines || (has_kvm && !cpuid))
        return NULL;
    char *list = cc_xstrdup(has_kvm ? CC_TRAIT_KVM : CC_TRAIT_EMULATION);
    add_keys(&list, "", machines);
    add(&list, "", CC_TRAIT_HARDWARE);
    if (has_kvm) {
        json_t *identity cc_cleanup(cc_json_decref_p) = cpu_identity();
        json_t *features cc_cleanup(cc_json_decref_p) = cpu_features();
        add(&list, CC_TRAIT_VENDOR, part(identity, 0));
        add_host_cpu(&list, identity, features, cpuid);
        add_keys(&list, CC_TRAIT_MODEL, models);
        add(&list, CC_TRAIT_BOOT_MODEL, cpu_boot_model());
    }
    add_kind(&list);
    return list;
}

char *traits_of_snapshot(const char *files) {
    char path[PATH_BYTES];
    path_of(path, "%s/" PLATFORM_FILE, files);
    json_t *saved cc_cleanup(cc_json_decref_p) = read_json(path);
    const char *accelerator = cc_json_text(saved, "accelerator"), *model = cc_json_text(saved, "cpu_model");
    bool uses_kvm = cc_text_equal(accelerator, "kvm");
    if (!uses_kvm && !cc_text_equal(accelerator, "tcg"))
        return NULL;
    char *list = cc_xstrdup(uses_kvm ? CC_TRAIT_KVM : CC_TRAIT_EMULATION);
    add(&list, "", cc_json_text(saved, "machine"));
    add(&list, "", cc_json_text(saved, PLATFORM_PINNED_MACHINE));
    if (cc_json_member(saved, PLATFORM_MOUNTS))
        add(&list, "", CC_TRAIT_MOUNTS);
    if (uses_kvm && model) {
        add(&list, CC_TRAIT_VENDOR, part(cc_json_member(saved, "host_cpu"), 0));
        add(&list, CC_TRAIT_MODEL, model);
    } else if (uses_kvm) {
        add_host_cpu(&list, cc_json_member(saved, "host_cpu"), cc_json_member(saved, "cpu_features"),
                     cc_json_member(saved, PLATFORM_CPUID));
    }
    return list;
}
