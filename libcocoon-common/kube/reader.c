#include "kube/reader.h"

#include <string.h>

#include "base/json_arena.h"
#include "base/json_compact.h"

static const struct cc_kube_unread *find_unread(const struct cc_kube_unread *unread, const char *name, size_t length) {
    for (; unread && unread->name; unread++)
        if (*unread->name == *name && strncmp(unread->name, name, length) == 0 && unread->name[length] == '\0')
            return unread;
    return NULL;
}

static bool is_unread(const void **rules, const char *name, size_t length, char first) {
    static const char managed[] = "managedFields";
    const struct cc_kube_unread *unread = find_unread(*rules, name, length);

    *rules = unread ? unread->within : NULL;
    return (unread && !unread->within) ||
           (first == '[' && length == strlen(managed) && memcmp(name, managed, length) == 0);
}

json_t *cc_kube_read(const char *text, size_t count, const struct cc_kube_unread *unread) {
    cc_json_arena_open();
    json_t *value = cc_json_read_compact(text, count, is_unread, unread);
    cc_json_arena_close();
    return value;
}
