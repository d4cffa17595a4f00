#include "meta/platform.h"

#include <string.h>

#include "base/json.h"
#include "base/text.h"
#include "meta/host_fitness.h"

#define PREFERRED "preferredDuringSchedulingIgnoredDuringExecution"
#define RUNTIME_WEIGHT 50 /* less than that of the node that has a local copy */

/* --- lists -------------------------------------------------------------------------------------------------------- */

static bool is_exclusion(const char *trait) {
    return cc_text_starts_with(trait, CC_TRAIT_NOT);
}

static const char *name_of(const char *trait) {
    return is_exclusion(trait) ? trait + strlen(CC_TRAIT_NOT) : trait;
}

struct cc_strlist cc_platform_parse(const char *platform, struct cc_arena *arena) {
    struct cc_strlist traits = {0};

    if (cc_text_is_empty(platform) || strlen(platform) > CC_PLATFORM_BYTES_MAX)
        return traits;
    for (char *rest = cc_arena_strdup(arena, platform); rest;) {
        const char *trait = strsep(&rest, ",");

        if (!*trait || !cc_name_is_label_value(trait) || !cc_name_is_label_value(name_of(trait)) ||
            traits.count == CC_PLATFORM_TRAITS_MAX)
            return (struct cc_strlist){0};
        cc_strlist_add(&traits, arena, trait);
    }
    return traits;
}

static const char *join(const struct cc_strlist *traits, const char *separator, struct cc_arena *arena) {
    size_t bytes = 1;

    for (size_t i = 0; i < traits->count; i++)
        bytes += strlen(separator) + strlen(traits->items[i]);
    char *text = CC_ARENA_ARRAY(arena, char, bytes), *end = text;

    for (size_t i = 0; i < traits->count; i++)
        end = stpcpy(stpcpy(end, i > 0 ? separator : ""), traits->items[i]);
    return text;
}

const char *cc_platform_union(const char *first, const char *second, struct cc_arena *arena) {
    struct cc_strlist traits = cc_platform_parse(first, arena), more = cc_platform_parse(second, arena);

    for (size_t i = 0; i < more.count; i++)
        cc_strlist_add_unique(&traits, arena, more.items[i]);
    return join(&traits, ",", arena);
}

const char *cc_platform_missing(const char *needed, const char *offered, struct cc_arena *arena) {
    struct cc_strlist needs = cc_platform_parse(needed, arena), offers = cc_platform_parse(offered, arena);
    struct cc_strlist missing = {0};

    for (size_t i = 0; i < needs.count && offers.count > 0; i++)
        if (!cc_strlist_has(&offers, needs.items[i]))
            cc_strlist_add(&missing, arena, needs.items[i]);
    return join(&missing, ",", arena);
}

static bool is_among(const char *name, const char *const *names, size_t count) {
    for (size_t i = 0; i < count; i++)
        if (cc_text_equal(name, names[i]))
            return true;
    return false;
}

static bool is_essential(const char *trait) {
    /* These differ by stepping, microcode, firmware setting or a cloud's instance type. */
    static const char *const features[] = {"avx2", "avx512f", "avx512_vnni", "avx512_bf16", "amx_tile",
                                           "la57", "pku",     "rdseed",      "rtm"};
    /* The same features in QEMU's spelling, and mitigations that also depend on the version of Linux or QEMU. */
    static const char *const cpuid[] = {"avx2",     "avx512f",   "avx512vnni", "avx512-bf16", "amx-tile", "la57",
                                        "pku",      "rdseed",    "rtm",        "auto-ibrs",   "bhi-ctrl", "bhi-no",
                                        "fb-clear", "flush-l1d", "gds-no",     "ibpb-brtype", "rfds-no",  "tsx-ctrl"};

    if (cc_text_starts_with(trait, CC_TRAIT_CPUID))
        return is_among(trait + strlen(CC_TRAIT_CPUID), cpuid, CC_ARRAY_LENGTH(cpuid));
    return !cc_text_starts_with(trait, CC_TRAIT_FEATURE) ||
           is_among(trait + strlen(CC_TRAIT_FEATURE), features, CC_ARRAY_LENGTH(features));
}

static const char *filter(const char *platform, bool (*keeps)(const char *trait), struct cc_arena *arena) {
    struct cc_strlist traits = cc_platform_parse(platform, arena), kept = {0};

    for (size_t i = 0; i < traits.count; i++)
        if (keeps(traits.items[i]))
            cc_strlist_add(&kept, arena, traits.items[i]);
    return join(&kept, ",", arena);
}

const char *cc_platform_essentials(const char *platform, struct cc_arena *arena) {
    return filter(platform, is_essential, arena);
}

const char *cc_platform_exclusions(const char *platform, struct cc_arena *arena) {
    return filter(platform, is_exclusion, arena);
}

const char *cc_platform_other_kind(const struct cc_strmap *labels, struct cc_arena *arena) {
    for (size_t i = 0; i < labels->count; i++)
        if (cc_text_starts_with(labels->items[i].key, CC_TRAIT_LABEL_PREFIX CC_TRAIT_KIND))
            return cc_arena_printf(arena, CC_TRAIT_NOT "%s", labels->items[i].key + strlen(CC_TRAIT_LABEL_PREFIX));
    return "";
}

const char *cc_platform_describe(const char *platform, struct cc_arena *arena) {
    struct cc_strlist traits = cc_platform_parse(platform, arena);

    return cc_arena_printf(
        arena, "a host with %s (Node labels " CC_TRAIT_LABEL_PREFIX "*%s)", join(&traits, ", ", arena),
        cc_strlist_has(&traits, CC_TRAIT_EMULATION) ? "; " CC_KEY_ALLOW_EMULATION "=true allows " CC_TRAIT_EMULATION
                                                    : "");
}

/* --- labels and affinity ------------------------------------------------------------------------------------------ */

static const char *label_of(const char *trait, struct cc_arena *arena) {
    return cc_arena_printf(arena, CC_TRAIT_LABEL_PREFIX "%s", name_of(trait));
}

void cc_platform_add_labels(const char *platform, json_t *labels) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist traits = cc_platform_parse(platform, &arena);

    for (size_t i = 0; i < traits.count; i++)
        cc_json_set_text(labels, label_of(traits.items[i], &arena), "true");
    if (traits.count > 0)
        cc_json_set_text(labels, CC_RUNTIME_LABEL, traits.items[0]);
}

const char *cc_platform_of_new_guests(const struct cc_strmap *labels, struct cc_arena *arena) {
    const char *runtime = cc_strmap_text(labels, CC_RUNTIME_LABEL), *vendor = "", *model = NULL, *host_cpu = "";
    bool pins = cc_strmap_has(labels, CC_TRAIT_LABEL_PREFIX CC_TRAIT_HARDWARE);
    const char *hardware = pins ? "," CC_TRAIT_HARDWARE : "";

    for (size_t i = 0; i < labels->count; i++) {
        if (!cc_text_starts_with(labels->items[i].key, CC_TRAIT_LABEL_PREFIX))
            continue;
        const char *trait = labels->items[i].key + strlen(CC_TRAIT_LABEL_PREFIX);

        if (cc_text_starts_with(trait, CC_TRAIT_VENDOR))
            vendor = cc_arena_printf(arena, ",%s", trait);
        else if (cc_text_starts_with(trait, CC_TRAIT_BOOT_MODEL))
            model = trait + strlen(CC_TRAIT_BOOT_MODEL);
        else if (cc_text_starts_with(trait, CC_TRAIT_CPU) ||
                 (cc_text_starts_with(trait, pins ? CC_TRAIT_CPUID : CC_TRAIT_FEATURE) && is_essential(trait)))
            host_cpu = cc_arena_printf(arena, "%s,%s", host_cpu, trait);
    }
    if (!cc_text_equal(runtime, CC_TRAIT_KVM))
        return cc_arena_printf(arena, "%s%s", runtime, cc_text_equal(runtime, CC_TRAIT_CLI) ? vendor : hardware);
    return model ? cc_arena_printf(arena, "%s%s%s," CC_TRAIT_MODEL "%s", runtime, hardware, vendor, model)
                 : cc_arena_printf(arena, "%s%s%s", runtime, hardware, host_cpu);
}

static json_t *find_or_add(json_t *object, const char *key, json_t *(*create)(void)) {
    if (!json_object_get(object, key))
        cc_json_set_new(object, key, create());
    return json_object_get(object, key);
}

void cc_platform_require(const char *platform, json_t *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist traits = cc_platform_parse(platform, &arena);

    if (traits.count == 0)
        return;
    json_t *affinity = find_or_add(json_object_get(pod, "spec"), "affinity", json_object);
    json_t *nodes = find_or_add(affinity, "nodeAffinity", json_object), *has_all = json_array();

    for (size_t i = 0; i < traits.count; i++)
        cc_json_append_new(has_all, json_pack("{s:s,s:s}", "key", label_of(traits.items[i], &arena), "operator",
                                              is_exclusion(traits.items[i]) ? "DoesNotExist" : "Exists"));
    cc_json_set_new(nodes, "requiredDuringSchedulingIgnoredDuringExecution",
                    json_pack("{s:[{s:o},{s:[{s:s,s:s}]}]}", "nodeSelectorTerms", "matchExpressions", has_all,
                              "matchExpressions", "key", CC_RUNTIME_LABEL, "operator", "DoesNotExist"));
    cc_json_append_new(find_or_add(nodes, PREFERRED, json_array),
                       json_pack("{s:i,s:{s:[{s:s,s:s,s:[s]}]}}", "weight", RUNTIME_WEIGHT, "preference",
                                 "matchExpressions", "key", CC_RUNTIME_LABEL, "operator", "In", "values",
                                 traits.items[0]));
    cc_json_set_text(find_or_add(json_object_get(pod, "metadata"), "annotations", json_object), CC_KEY_PLATFORM,
                     platform);
}

bool cc_platform_excludes(const char *platform, const struct cc_strmap *labels) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist traits = cc_platform_parse(platform, &arena);

    for (size_t i = 0; i < traits.count; i++)
        if (cc_strmap_has(labels, label_of(traits.items[i], &arena)) == is_exclusion(traits.items[i]))
            return cc_strmap_has(labels, CC_RUNTIME_LABEL);
    return false;
}

/* --- refusals ----------------------------------------------------------------------------------------------------- */

const char *cc_refusal_encode(struct cc_refusal refusal, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s %s", refusal.platform, refusal.source);
}

struct cc_refusal cc_refusal_parse(const char *text, struct cc_arena *arena) {
    const char *space = text ? strchr(text, ' ') : NULL;
    const char *platform = space ? cc_arena_strndup(arena, text, (size_t)(space - text)) : "";

    if (!space || cc_platform_parse(platform, arena).count == 0)
        return (struct cc_refusal){"", ""};
    return (struct cc_refusal){platform, cc_arena_strdup(arena, space + 1)};
}
