#include "files/attributes.h"

#include <errno.h>
#include <limits.h>
#include <stdio.h>
#include <string.h>
#include <sys/xattr.h>
#include <unistd.h>

#include "files/directory.h"

#define KEY_PREFIX "SCHILY.xattr."

static size_t digits_of(size_t number) {
    return (size_t)snprintf(NULL, 0, "%zu", number);
}

/* A record is "LENGTH KEY=VALUE\n", where the length counts its own digits. */
void cg_attribute_format(const char *name, const char *value, size_t bytes, struct cg_buffer *into) {
    size_t rest = strlen(" " KEY_PREFIX "=\n") + strlen(name) + bytes;
    char *start CG_AUTO_FREE = cg_format("%zu " KEY_PREFIX "%s=", rest + digits_of(rest + digits_of(rest)), name);

    cg_buffer_append(into, start, strlen(start));
    cg_buffer_append(into, value, bytes);
    cg_buffer_append(into, "\n", 1);
}

bool cg_attributes_read(int parent, const char *name, struct cg_buffer *into) {
    static char list[XATTR_LIST_MAX], value[XATTR_SIZE_MAX];
    struct cg_words names __attribute__((cleanup(cg_words_done))) = {0};

    /* Devices and links cannot be opened, and these calls take no directory. */
    if (fchdir(parent) < 0)
        return false;
    ssize_t length = llistxattr(name, list, sizeof list);

    if (length <= 0)
        return length == 0 || errno == ENOTSUP;
    cg_words_split(&names, list, (size_t)length);
    cg_names_sort(&names);
    for (size_t i = 0; i < names.count; i++) {
        ssize_t bytes = lgetxattr(name, names.items[i], value, sizeof value);

        if (bytes < 0 && errno != ENODATA)
            return false;
        if (bytes >= 0 && !strchr(names.items[i], '='))
            cg_attribute_format(names.items[i], value, (size_t)bytes, into);
    }
    return true;
}
