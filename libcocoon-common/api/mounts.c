#include "api/mounts.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define PATH_RULE                                                                                                      \
    "of at most 255 bytes, without quotes, backslashes, control characters, or parts that are empty, . or .."

/* The CRD has the same two lists. A guest's init mounts these, or something in the directories of the second list. */
static const char *const RESERVED_TREES[] = {"/proc",    "/sys",         "/dev",     "/run",
                                             "/var/run", "/lib/modules", "/.cocoon", "/usr/lib/modules"};
static const char *const RESERVED_DIRECTORIES[] = {"/etc", "/lib", "/usr", "/usr/lib"};

static bool is_plain(const char *text, size_t bytes_max) {
    for (const char *at = text; *at; at++)
        if ((unsigned char)*at < ' ' || *at == '\x7f' || *at == '"' || *at == '\\')
            return false;
    return *text && strlen(text) <= bytes_max && cc_utf8_is_valid(text, strlen(text));
}

static bool has_clean_parts(const char *path) {
    for (;; path++) {
        size_t length = strcspn(path, "/");

        if (length <= 2 && strspn(path, ".") >= length)
            return false;
        path += length;
        if (!*path)
            return true;
    }
}

static bool is_within(const char *path, const char *directory) {
    size_t length = strlen(directory);

    return strncmp(path, directory, length) == 0 && (path[length] == '\0' || path[length] == '/');
}

static bool is_reserved(const char *path) {
    for (size_t i = 0; i < CC_ARRAY_LENGTH(RESERVED_TREES); i++)
        if (is_within(path, RESERVED_TREES[i]))
            return true;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(RESERVED_DIRECTORIES); i++)
        if (cc_text_equal(path, RESERVED_DIRECTORIES[i]))
            return true;
    return false;
}

static size_t bytes_of(struct cc_mount mount) {
    return strlen(mount.image) + strlen(mount.mount_path) + strlen(mount.sub_path);
}

static int check_fields(struct cc_mount mount, struct cc_err *err) {
    const char *path = mount.mount_path;

    if (!is_plain(path, CC_MOUNT_PATH_BYTES_MAX) || *path != '/' || !has_clean_parts(path + 1))
        return cc_err_set(err, CC_INVALID, "mountPath must be an absolute path other than /, " PATH_RULE);
    if (is_reserved(path))
        return cc_err_set(err, CC_INVALID, "the guest's system needs that directory; choose another mountPath");
    if (*mount.sub_path && (!is_plain(mount.sub_path, CC_MOUNT_PATH_BYTES_MAX) || !has_clean_parts(mount.sub_path)))
        return cc_err_set(err, CC_INVALID, "subPath must be a relative path " PATH_RULE);
    if (!is_plain(mount.image, CC_MOUNT_IMAGE_BYTES_MAX) || strchr(mount.image, ' '))
        return cc_err_set(err, CC_INVALID, "image must be a reference of at most %d bytes", CC_MOUNT_IMAGE_BYTES_MAX);
    return 0;
}

static int check_beside(const struct cc_mounts *others, struct cc_mount mount, struct cc_err *err) {
    size_t bytes = bytes_of(mount);

    if (others->count == CC_MOUNTS_MAX)
        return cc_err_set(err, CC_INVALID, "a guest can have at most %d mounts", CC_MOUNTS_MAX);
    for (size_t i = 0; i < others->count; i++) {
        const char *other = others->items[i].mount_path;

        if (is_within(mount.mount_path, other) || is_within(other, mount.mount_path))
            return cc_err_set(err, CC_INVALID, "its mountPath equals, contains or is within that of another mount");
        bytes += bytes_of(others->items[i]);
    }
    if (bytes > CC_MOUNTS_FIELDS_BYTES_MAX)
        return cc_err_set(err, CC_INVALID, "the fields of all mounts must have at most %d bytes together",
                          CC_MOUNTS_FIELDS_BYTES_MAX);
    return 0;
}

int cc_mounts_add(struct cc_mounts *mounts, struct cc_mount mount, struct cc_err *err) {
    if (check_fields(mount, err) != 0 || check_beside(mounts, mount, err) != 0) {
        cc_ignore(cc_err_wrap(err, "mount %zu", mounts->count + 1), "only the message changes");
        return CC_INVALID;
    }
    mounts->items[mounts->count++] = mount;
    return 0;
}

static int by_mount_path(const void *left, const void *right) {
    return strcmp(((const struct cc_mount *)left)->mount_path, ((const struct cc_mount *)right)->mount_path);
}

int cc_mounts_parse(const char *text, struct cc_arena *arena, struct cc_mounts *ret, struct cc_err *err) {
    json_t *list cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_mounts mounts = {0};

    text = cc_text_or(text, "[]");
    if (cc_json_parse(text, strlen(text), CC_MOUNTS_JSON_BYTES_MAX, &list, NULL) != 0 || !json_is_array(list))
        return cc_err_set(err, CC_INVALID, "the mounts must be a JSON list of at most %d bytes",
                          CC_MOUNTS_JSON_BYTES_MAX);
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *item = json_array_get(list, i), *sub_path = cc_json_member(item, "subPath");
        struct cc_mount mount = {cc_json_text_dup(item, "image", arena), cc_json_text_dup(item, "mountPath", arena),
                                 cc_json_text_dup(item, "subPath", arena), cc_json_text_dup(item, "prepared", arena)};

        if (sub_path && !json_is_string(sub_path))
            return cc_err_set(err, CC_INVALID, "mount %zu: subPath must be a string", i + 1);
        if (cc_mounts_add(&mounts, mount, err) != 0)
            return CC_INVALID;
    }
    qsort(mounts.items, mounts.count, sizeof *mounts.items, by_mount_path);
    *ret = mounts;
    return 0;
}

const char *cc_mounts_encode(const struct cc_mounts *mounts, struct cc_arena *arena) {
    json_t *list cc_cleanup(cc_json_decref_p) = json_array();

    for (size_t i = 0; i < mounts->count; i++) {
        json_t *item = json_object();

        cc_json_set_text(item, "image", mounts->items[i].image);
        cc_json_set_text(item, "mountPath", mounts->items[i].mount_path);
        cc_json_set_text_nonempty(item, "subPath", mounts->items[i].sub_path);
        cc_json_set_text_nonempty(item, "prepared", mounts->items[i].prepared);
        cc_json_append_new(list, item);
    }
    char *text cc_cleanup(cc_free_p) = cc_json_dump(list);

    return mounts->count > 0 ? cc_arena_strdup(arena, text) : "";
}

const char *cc_mounts_canonical(const char *text, struct cc_arena *arena) {
    struct cc_arena scratch cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts;

    if (cc_text_is_empty(text))
        return "";
    if (cc_mounts_parse(text, &scratch, &mounts, NULL) != 0)
        return text;
    for (size_t i = 0; i < mounts.count; i++)
        mounts.items[i].prepared = NULL;
    return cc_mounts_encode(&mounts, arena);
}
