#include "path.h"

#include <string.h>

void ci_path_clear(struct ci_path *path) {
    path->length = 0;
    path->text[0] = '\0';
}

int ci_path_push(struct ci_path *path, const char *name, size_t length, struct cc_err *err) {
    if (length > CI_NAME_BYTES_MAX)
        return cc_err_set(err, CC_LIMIT, "a name is longer than %d bytes", CI_NAME_BYTES_MAX);
    if (length == 0 || (length == 1 && name[0] == '.'))
        return 0;
    if (length == 2 && memcmp(name, "..", 2) == 0) {
        const char *slash = memrchr(path->text, '/', path->length);
        path->length = slash ? (size_t)(slash - path->text) : 0;
    } else if (path->length + 1 + length >= CI_PATH_BYTES) {
        return cc_err_set(err, CC_LIMIT, "the path is longer than %d bytes", CI_PATH_BYTES - 1);
    } else {
        if (path->length)
            path->text[path->length++] = '/';
        memcpy(path->text + path->length, name, length);
        path->length += length;
    }
    path->text[path->length] = '\0';
    return 0;
}

int ci_path_set(struct ci_path *path, const char *text, struct cc_err *err) {
    ci_path_clear(path);
    int rc = 0;
    while (rc == 0 && *text) {
        size_t length = strcspn(text, "/");
        rc = ci_path_push(path, text, length, err);
        text += length + (text[length] == '/');
    }
    return rc;
}

const char *ci_path_name(const char *text) {
    const char *slash = strrchr(text, '/');
    return slash ? slash + 1 : text;
}
