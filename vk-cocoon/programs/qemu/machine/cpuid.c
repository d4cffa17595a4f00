#include "machine/cpuid.h"

#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "host/process.h"
#include "host/util.h"
#include "machine/cpu.h"
#include "machine/sharing.h"
#include "store/store.h"

/* No guest gets these features, because QEMU takes their state or parameters from the host, beyond the feature's bit:
 * nested virtualization, enclaves, tracing, performance counters, the version of AVX10, and the reporting of machine
 * checks. MPX is hidden because microcode updates remove it. */
#define HIDDEN "^(vmx.*|sgx.*|intel-pt.*|arch-lbr|ds|dtes64|ibs|perfctr.*|perfmon.*|avx10.*|lmce|mpx)$"
#define TEXT_CHARACTERS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789 ()@.+/_-"
#define TEXT_BYTES_MAX 48
#define NUMBER_MAX 255
#define FIRST_EXTENDED_LEAF INT64_C(0x80000000)

/* When these features are turned off, QEMU also leaves out those that depend on them. On AMD, KVM only imitates
 * arch-capabilities, and QEMU 10.1 drops it. */
static json_t *hidden_with_dependents(void) {
    json_t *identity cc_cleanup(cc_json_decref_p) = cpu_identity();
    json_t *hidden = json_pack("{s:b,s:b,s:b}", "vmx", false, "svm", false, "pdcm", false);
    if (cc_text_equal(json_string_value(json_array_get(identity, 0)), "AuthenticAMD"))
        cc_json_set_bool(hidden, "arch-capabilities", false);
    return hidden;
}

static json_t *plain_text(const char *text) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(text);
    for (char *at = copy; *(at += strspn(at, TEXT_CHARACTERS));)
        *at = ' ';
    return json_string(copy);
}

static char *option_of(const char *model, json_t *description) {
    char *option = cc_xstrdup(model);
    const char *name;
    json_t *value;
    json_object_foreach (description, name, value) {
        char *before cc_cleanup(cc_free_p) = option;
        option = json_is_integer(value)
                     ? cc_xasprintf("%s,%s=%lld", before, name, json_integer_value(value))
                     : cc_xasprintf("%s,%s=%s", before, name, json_is_true(value) ? "on" : json_string_value(value));
    }
    return option;
}

static json_t *describe_host(void) {
    json_t *expansion cc_cleanup(cc_json_decref_p) =
        cpu_query("query-cpu-model-expansion", json_pack("{s:s,s:{s:s,s:o}}", "type", "static", "model", "name", "host",
                                                         "props", hidden_with_dependents()));
    json_t *all = cc_json_path(expansion, "model", "props", NULL), *description = all ? json_object() : NULL, *value;
    const char *name;
    json_object_foreach (all, name, value)
        if (!json_is_false(value) && !matches(HIDDEN, name))
            cc_json_set_new(description, name,
                            json_is_string(value) ? plain_text(json_string_value(value)) : json_incref(value));
    if (description && test_asks_for("overstated-cpu"))
        cc_json_set_bool(description, "ia64", true);
    return description;
}

/* Removes the features that a CPU with this description would lack, and adds them to `refused`. Removing one can make
 * QEMU refuse those that depend on it. False if QEMU does not respond. */
static bool drop_refused(json_t *description, json_t *refused) {
    for (size_t before = SIZE_MAX; json_array_size(refused) != before;) {
        char *option cc_cleanup(cc_free_p) = option_of("base", description);
        json_t *names cc_cleanup(cc_json_decref_p) = cpu_unavailable_features(option), *name;
        size_t i;
        if (!names)
            return false;
        before = json_array_size(refused);
        json_array_foreach (names, i, name)
            if (json_object_del(description, cc_text_or(json_string_value(name), "")) == 0)
                json_array_append(refused, name);
    }
    return true;
}

/* QEMU does not check its description of the host against KVM. The check starts another QEMU, so its result is stored.
 */
json_t *cpuid_of_host(void) {
    json_t *listed cc_cleanup(cc_json_decref_p) = describe_host();
    json_t *known cc_cleanup(cc_json_decref_p) = listed ? store_load("host", "features") : NULL;
    if (cc_text_equal(cc_json_text(known, "boot_id"), host_boot_id()) &&
        json_equal(json_object_get(known, "listed"), listed))
        return json_incref(json_object_get(known, "usable"));
    json_t *usable cc_cleanup(cc_json_decref_p) = json_copy(listed),
                   *refused cc_cleanup(cc_json_decref_p) = json_array();
    if (!usable || !drop_refused(usable, refused))
        return NULL;
    for (size_t i = 0; i < json_array_size(refused); i++)
        fprintf(stderr, "warning: guests lack the CPU feature %s, which QEMU lists but KVM does not provide\n",
                json_string_value(json_array_get(refused, i)));
    json_t *now cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:O,s:O}", "boot_id", host_boot_id(), "listed", listed, "usable", usable);
    if (access(root_dir(), F_OK) == 0) /* `version` creates no installation */
        store_save("host", "features", now);
    return json_incref(usable);
}

/* Numbers are bounded because QEMU visits every CPUID leaf up to the highest. Strings are restricted because a comma
 * would add an option to its command line. */
static bool is_acceptable(const char *name, const json_t *value, const json_t *own) {
    if (!own || json_typeof(value) != json_typeof(own))
        return false;
    if (json_is_integer(value)) {
        int64_t first = cc_text_equal(name, "min-xlevel") ? FIRST_EXTENDED_LEAF : 0;
        return json_integer_value(value) >= first && json_integer_value(value) <= first + NUMBER_MAX;
    }
    return json_is_true(value) || (json_string_length(value) <= TEXT_BYTES_MAX && json_is_string(value) &&
                                   strspn(json_string_value(value), TEXT_CHARACTERS) == json_string_length(value));
}

static const char *find_obstacle(json_t *saved, const json_t *own) {
    const char *name;
    json_t *value;
    json_object_foreach (saved, name, value)
        if (!is_acceptable(name, value, json_object_get(own, name)))
            return name;
    return NULL;
}

/* Describing the host's CPU starts a QEMU, which each fork would wait for. So a description that was stored since the
 * host booted is enough to accept a snapshot. If the host has lost a feature since then, QEMU refuses to start. */
void cpuid_check(json_t *saved) {
    json_t *known cc_cleanup(cc_json_decref_p) = store_load("host", "cpuid");
    if (json_object_size(saved) == 0)
        die("resume: the snapshot lacks the description of its CPU; the snapshot is kept");
    if (cc_text_equal(cc_json_text(known, "boot_id"), host_boot_id()) &&
        !find_obstacle(saved, json_object_get(known, "cpuid")))
        return;
    json_t *own cc_cleanup(cc_json_decref_p) = cpuid_of_host();
    if (!own)
        die("resume: QEMU did not describe this host's CPU; the snapshot is kept");
    const char *name = find_obstacle(saved, own);
    if (name && json_is_true(json_object_get(saved, name)) && matches("^[a-z0-9.-]{1,40}$", name))
        die("resume: the snapshot needs the CPU feature %s, which this host lacks; enable it in the firmware or "
            "kernel, or use another host; the snapshot is kept",
            name);
    if (name)
        die("resume: the description of the snapshot's CPU is damaged; the snapshot is kept");
    json_t *now cc_cleanup(cc_json_decref_p) = json_pack("{s:s,s:O}", "boot_id", host_boot_id(), "cpuid", own);
    store_save("host", "cpuid", now);
}

/* Unlike `host`, `base` has no performance counters, and takes neither the width of physical addresses nor the
 * microcode's revision from the host. Without `enforce`, QEMU would leave out what the host lacks. */
char *cpuid_option(json_t *description) {
    return option_of("base,enforce", description);
}

/* QEMU 10.0 adds cmp-legacy to an AMD processor with several cores, and `enforce` then requires it of the host. A host
 * that is itself a VM with one core in each socket may lack it, so the guest's vCPUs are sockets too. */
const char *cpuid_topology(const json_t *description) {
    bool allows_cores = !description || cc_json_bool(description, "cmp-legacy") ||
                        cc_text_equal(cc_json_text(description, "vendor"), "GenuineIntel");
    return allows_cores ? "" : CPUID_ONE_CORE;
}
