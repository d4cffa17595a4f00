#include "doctor/cpu_models.h"

#include <string.h>

#include "base/text.h"
#include "meta/keys.h"
#include "meta/platform.h"

#define LABEL(trait) CC_TRAIT_LABEL_PREFIX trait
#define VERSION_MAX 20

/* Newest first. AMD's CPUs can provide some of Intel's models, but not the reverse. */
static const char *const FAMILIES[] = {
    "EPYC-Turin",         "EPYC-Genoa",     "EPYC-Milan",     "EPYC-Rome",      "EPYC",
    "GraniteRapids",      "SapphireRapids", "SierraForest",   "Icelake-Server", "Cooperlake",
    "Cascadelake-Server", "Skylake-Server", "Skylake-Client", "Broadwell",      "Haswell",
    "IvyBridge",          "SandyBridge",    "Westmere",       "Nehalem"};

/* What follows the prefix in the first label that has it, or "". */
static const char *suffix_of(const struct cc_strmap *labels, const char *prefix) {
    for (size_t i = 0; i < labels->count; i++)
        if (cc_text_starts_with(labels->items[i].key, prefix))
            return labels->items[i].key + strlen(prefix);
    return "";
}

static bool all_kvm_hosts_have(const struct cc_strmap *nodes, size_t count, const char *label) {
    for (size_t i = 0; i < count; i++)
        if (cc_strmap_has(&nodes[i], LABEL(CC_TRAIT_KVM)) && !cc_strmap_has(&nodes[i], label))
            return false;
    return true;
}

/* The chart's value applies to all node pools. */
static const char *remedy_for(const struct cc_strmap *nodes, size_t count, struct cc_arena *arena) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(FAMILIES); i++) {
        for (int version = VERSION_MAX; version > 0; version--) {
            const char *model = cc_arena_printf(arena, "%s-v%d", FAMILIES[i], version);

            if (all_kvm_hosts_have(nodes, count, cc_arena_printf(arena, LABEL(CC_TRAIT_MODEL) "%s", model)))
                return cc_arena_printf(arena,
                                       "set node.cpuModel=%s, the newest model that all hosts provide; it applies to "
                                       "guests that boot afterwards",
                                       model);
        }
    }
    return "keep spare capacity on hosts of each kind; they share no CPU model";
}

/* What a guest that boots there needs of its next host's CPU. */
static const char *kind_of(const struct cc_strmap *labels, struct cc_arena *arena) {
    const char *model = suffix_of(labels, LABEL(CC_TRAIT_BOOT_MODEL));
    size_t features = 0;

    for (size_t i = 0; i < labels->count; i++)
        features += cc_text_starts_with(labels->items[i].key, LABEL(CC_TRAIT_FEATURE)) ||
                    cc_text_starts_with(labels->items[i].key, LABEL(CC_TRAIT_CPUID));
    return *model ? model
                  : cc_arena_printf(arena, "%s with %zu features", suffix_of(labels, LABEL(CC_TRAIT_CPU)), features);
}

void kc_doctor_check_cpu_models(struct kc_doctor *doctor, const struct cc_strmap *nodes, size_t count) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strmap kinds = {0}; /* by pool and vendor, since no model lets a guest change vendors */

    for (const struct cc_strmap *labels = nodes; labels < nodes + count; labels++) {
        if (!cc_strmap_has(labels, LABEL(CC_TRAIT_KVM)))
            continue;
        const char *pool = cc_strmap_text(labels, CC_KEY_POOL), *kind = kind_of(labels, &arena);
        const char *group = cc_arena_printf(&arena, "%s/%s", pool, suffix_of(labels, LABEL(CC_TRAIT_VENDOR)));
        const char *other = cc_strmap_get(&kinds, group);

        if (other && !cc_text_equal(other, kind)) {
            kc_doctor_add(doctor, KC_CHECK_NODES, KC_WARNING, remedy_for(nodes, count, &arena),
                          "node pool %s has unlike CPUs (%s, and %s), so a guest resumes on only some of its hosts",
                          pool, other, kind);
            return;
        }
        cc_strmap_set(&kinds, &arena, group, kind);
    }
}
