#include "meta/saved_pods.h"

#include <string.h>

bool cc_saved_pods_have(const char *list, const char *uid) {
    for (list += strspn(list, ","); *list; list += strspn(list, ",")) {
        size_t length = strcspn(list, ",");
        if (length == strlen(uid) && strncmp(list, uid, length) == 0)
            return true;
        list += length;
    }
    return false;
}

const char *cc_saved_pods_add(const char *list, const char *uid, struct cc_arena *arena) {
    size_t length = strnlen(list, CC_SAVED_PODS_BYTES_MAX), taken = strlen(uid) + 1;

    while (length > 0 && (taken + length > CC_SAVED_PODS_BYTES_MAX || (list[length] && list[length] != ',')))
        length--;
    return cc_arena_printf(arena, "%s%s%.*s", uid, length > 0 ? "," : "", (int)length, list);
}
