/* Without a registry, a node lists a saved pod on its Node before it clears the VM id. The VM stays stopped until then,
 * unless the Node is absent or the write is forbidden. If a running guest's pod is gone, the operator reads the Node
 * that ran it, and treats a listed guest as hibernated there. It also reads the Node of a pod that is evicted or gone
 * before any status has listed its guest. */
#include "meta/saved_pods.h"

#include <string.h>

#include "base/text.h"

/* What follows the UID in its entry, or NULL. */
static const char *find(const char *list, const char *uid) {
    for (list += strspn(list, ","); *list; list += strspn(list, ",")) {
        size_t length = strcspn(list, ",/");
        if (length > 0 && length == strlen(uid) && strncmp(list, uid, length) == 0)
            return list + length;
        list += strcspn(list, ",");
    }
    return NULL;
}

bool cc_saved_pods_have(const char *list, const char *uid) {
    return find(list, uid) != NULL;
}

bool cc_saved_pods_have_in(const char *list, const char *uid, const char *namespace) {
    const char *rest = find(list, uid);
    size_t length = strlen(namespace);
    return rest && *rest == '/' && strcspn(rest + 1, ",") == length && strncmp(rest + 1, namespace, length) == 0;
}

static const char *namespace_of(const char *entry) {
    return entry + strcspn(entry, "/");
}

static size_t oldest_of_largest_namespace(const char *const *entries, size_t count) {
    size_t oldest = 0, most = 0;

    for (size_t i = count; i-- > 0;) {
        size_t same = 0;
        for (size_t k = 0; k <= i; k++)
            same += cc_text_equal(namespace_of(entries[k]), namespace_of(entries[i]));
        if (same > most) {
            most = same;
            oldest = i;
        }
    }
    return oldest;
}

const char *cc_saved_pods_add(const char *list, const char *uid, const char *namespace, struct cc_arena *arena) {
    const char *entries[CC_SAVED_PODS_MAX + 1] = {cc_arena_printf(arena, "%s/%s", uid, namespace)};
    size_t count = 1, bytes = strlen(entries[0]) + 1;

    for (list += strspn(list, ","); *list && count <= CC_SAVED_PODS_MAX; list += strspn(list, ",")) {
        size_t length = strcspn(list, ",");
        if (length <= CC_SAVED_POD_BYTES_MAX) {
            entries[count++] = cc_arena_printf(arena, "%.*s", (int)length, list);
            bytes += length + 1;
        }
        list += length;
    }
    size_t dropped = count > CC_SAVED_PODS_MAX ? oldest_of_largest_namespace(entries, count) : count;
    char *joined = CC_ARENA_ARRAY(arena, char, bytes), *end = stpcpy(joined, entries[0]);

    for (size_t i = 1; i < count; i++)
        if (i != dropped)
            end = stpcpy(stpcpy(end, ","), entries[i]);
    return joined;
}
