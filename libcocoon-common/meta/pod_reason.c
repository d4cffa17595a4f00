#include "meta/pod_reason.h"

#include <string.h>

#include "base/codec.h"
#include "base/text.h"

#define CHECKSUM_DIGITS 8

static const char *const names[CC_POD_REASON_COUNT] = {
    [CC_POD_REASON_PROGRESSING] = "Progressing",
    [CC_POD_REASON_ERROR] = "Error",
    [CC_POD_REASON_BOOT_DEFERRED] = "BootDeferred",
    [CC_POD_REASON_SOURCE_UNAVAILABLE] = "SourceUnavailable",
    [CC_POD_REASON_SOURCE_CONFLICT] = "SourceConflict",
    [CC_POD_REASON_SNAPSHOT_UNKNOWN] = "SnapshotUnknown",
    [CC_POD_REASON_VM_UNKNOWN] = "VMUnknown",
    [CC_POD_REASON_NO_LEASE] = "NoLease",
    [CC_POD_REASON_IMAGE_CONFLICT] = "ImageConflict",
    [CC_POD_REASON_OTHER_PLATFORM] = "OtherPlatform",
    [CC_POD_REASON_DISK_FULL] = "DiskFull",
    [CC_POD_REASON_NOT_LOADED] = "SnapshotNotLoaded",
    [CC_POD_REASON_MEMORY_PRESSURE] = "MemoryPressure",
    [CC_POD_REASON_NOT_BOOTED] = "NotBooted",
};

static const char *checksum(const struct cc_lifecycle *lifecycle, struct cc_arena *arena) {
    char digest[CC_DIGEST_BYTES];
    size_t bytes;
    const char *key = cc_lifecycle_key(lifecycle, arena, &bytes);

    cc_digest_of(key, bytes, digest);
    return cc_arena_strndup(arena, strchr(digest, ':') + 1, CHECKSUM_DIGITS);
}

const char *cc_pod_reason_encode(enum cc_pod_reason reason, const struct cc_lifecycle *lifecycle,
                                 struct cc_arena *arena) {
    return names[reason] ? cc_arena_printf(arena, "%s %s", names[reason], checksum(lifecycle, arena)) : NULL;
}

/* A node fetches the source only when it has found neither a VM nor a snapshot of that name, and every failure that
 * leaves those in doubt names the VM. */
static bool names_only_source(const struct cc_pod *pod, const char *message, struct cc_arena *arena) {
    const char *image = cc_pod_annotation(pod, CC_KEY_IMAGE);

    if (cc_text_is_empty(image) || strstr(message, cc_pod_annotation(pod, CC_KEY_VM_NAME)))
        return false;
    return strstr(message, cc_arena_printf(arena, "snapshot %s%s", image, strchr(image, ':') ? "" : ":latest")) ||
           strstr(message, cc_arena_printf(arena, "ensure image %s: ", image));
}

static enum cc_pod_reason reason_of_older_node(const struct cc_pod *pod, const char *message, struct cc_arena *arena) {
    static const char *const phrases[CC_POD_REASON_COUNT] = {
        [CC_POD_REASON_BOOT_DEFERRED] = CC_MESSAGE_BOOT_DEFERRED,
        [CC_POD_REASON_SOURCE_CONFLICT] = CC_MESSAGE_SOURCE_CONFLICT,
        [CC_POD_REASON_SNAPSHOT_UNKNOWN] = "is unknown, refusing fresh boot",
        [CC_POD_REASON_VM_UNKNOWN] = CC_MESSAGE_VM_UNKNOWN,
        [CC_POD_REASON_NO_LEASE] = "dhcp lease not observed",
    };

    if (!cc_pod_is_lifecycle_failed(pod)) {
        if (cc_text_starts_with(message, CC_MESSAGE_PROGRESS))
            return CC_POD_REASON_PROGRESSING;
        /* Each retry takes the lifecycle state out of `failed`, while the pod's status keeps the error. */
        if (!cc_pod_is_failed(pod) && (!cc_text_equal(pod->reason, "ProviderFailed") || cc_pod_is_ready(pod)))
            return CC_POD_REASON_NONE;
    }
    message = cc_text_or(message, cc_text_or(pod->message, ""));
    for (enum cc_pod_reason reason = 0; reason < CC_POD_REASON_COUNT; reason++) {
        if (phrases[reason] && strstr(message, phrases[reason]))
            return reason;
    }
    return names_only_source(pod, message, arena) ? CC_POD_REASON_SOURCE_UNAVAILABLE : CC_POD_REASON_ERROR;
}

enum cc_pod_reason cc_pod_reason(const struct cc_pod *pod) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *value = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_REASON);
    const char *space = strchr(value, ' ');
    struct cc_lifecycle lifecycle;

    cc_lifecycle_parse(&pod->base.meta.annotations, &lifecycle);
    if (!space || !cc_text_equal(space + 1, checksum(&lifecycle, &arena)))
        return reason_of_older_node(pod, lifecycle.message, &arena);
    const char *name = cc_arena_strndup(&arena, value, (size_t)(space - value));

    for (enum cc_pod_reason reason = 0; reason < CC_POD_REASON_COUNT; reason++) {
        if (names[reason] && cc_text_equal(name, names[reason]))
            return reason;
    }
    return CC_POD_REASON_ERROR;
}
