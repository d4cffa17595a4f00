#include "machine/sharing.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "host/util.h"
#include "remap/protocol.h"

static enum sharing requested = SHARE_NOTHING;

void sharing_take_flags(struct arguments *arguments, const char *mode) {
    mode = cc_text_or(take_option(arguments, "--restore-mode"), mode);
    if (!matches("^(copy|ondemand|mmap)$", mode))
        die("--restore-mode must be copy, ondemand or mmap, got \"%s\"", mode);
    if (take_flag(arguments, "--share"))
        requested = cc_text_equal(mode, "copy") ? SHARE_IF_FULL : SHARE_ALL;
}

bool test_asks_for(const char *word) {
    char *pattern cc_cleanup(cc_free_p) = cc_xasprintf("(^|,)%s(,|$)", word);
    return matches(pattern, env_or("COCOON_QEMU_TEST", ""));
}

bool sharing_can_map(const json_t *vm) {
    return cc_json_int(cc_json_member(vm, "config"), "memory", 0) <= (int64_t)REMAP_UNITS_MAX * REMAP_UNIT_BYTES;
}

enum sharing sharing_for(const json_t *vm) {
    return requested == SHARE_ALL && !sharing_can_map(vm) ? SHARE_IF_FULL : requested;
}
