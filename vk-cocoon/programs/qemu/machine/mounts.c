#include "machine/mounts.h"

#include <stdio.h>
#include <sys/mman.h>
#include <unistd.h>

#include "api/mounts.h"
#include "base/alloc.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/json.h"
#include "base/text.h"
#include "disks/mount_table.h"
#include "host/files.h"
#include "host/util.h"
#include "machine/child.h"
#include "machine/layer.h"

#define TYPE_LABEL "\nInode type: "
#define TARGET_LABEL "\nLink target: "
#define DESCRIPTION_BYTES_MAX 8192
#define RESOLVE_STEPS_MAX 256 /* names in a path and its links; each costs a process */

static_assert(CC_MOUNTS_MAX == CG_MOUNTS_MAX && CC_MOUNT_PATH_BYTES_MAX < sizeof(struct cg_mount_row){0}.path,
              "the table holds each valid list");

static struct cc_mounts parse(const char *text, struct cc_arena *arena) {
    struct cc_mounts mounts;
    struct cc_err err;

    if (cc_mounts_parse(text, arena, &mounts, &err) != 0)
        die("read the mounts: %s", err.msg);
    for (size_t i = 0; i < mounts.count; i++)
        if (!layer_data_digest(mounts.items[i].prepared, (char[CC_DIGEST_BYTES]){0}))
            die("read the mounts: the field `prepared` of %s must end with :data-HEX", mounts.items[i].mount_path);
    return mounts;
}

static struct cc_mounts mounts_of(const json_t *config, struct cc_arena *arena) {
    const json_t *list = cc_json_member(config, MOUNTS_FIELD);
    char *text cc_cleanup(cc_free_p) = list ? json_dumps(list, JSON_COMPACT | JSON_ENCODE_ANY) : NULL;

    return parse(text, arena);
}

bool mounts_take_flag(json_t *config, struct arguments *arguments) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *text = take_option(arguments, "--mounts");
    struct cc_mounts mounts = parse(text, &arena);

    if (text)
        cc_json_set_new(config, MOUNTS_FIELD, json_loads(cc_text_or(cc_mounts_encode(&mounts, &arena), "[]"), 0, NULL));
    return text != NULL;
}

void mounts_settle(json_t *config) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    size_t count = mounts_of(config, &arena).count;
    bool can_mount = layer_mounts_images(config);

    if (!can_mount && count > 0)
        die("mount images: the guest was created by release 0.7.0 or earlier, and cannot mount them; copy its files to "
            "a new guest");
    if (!can_mount)
        json_object_del(config, MOUNTS_FIELD);
    else if (count == 0)
        cc_json_set_new(config, MOUNTS_FIELD, json_array());
}

void mounts_check(const json_t *config) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts = mounts_of(config, &arena);

    for (size_t i = 0; i < mounts.count; i++)
        close(layer_open_data(mounts.items[i].prepared));
}

/* Returns what rdsquashfs says about a path, in the arena; NULL if the disk lacks that path. */
static const char *describe(int disk, const char *path, struct cc_arena *arena) {
    char text[DESCRIPTION_BYTES_MAX];
    const char *const words[] = {"rdsquashfs", "--stat", path, JAIL_PATH(3), NULL};
    int output cc_cleanup(cc_fd_close_p) = memfd_create("output", MFD_CLOEXEC);

    if (child_run((struct child){.words = words, .files = {-1, output, -1, disk}, .file_count = 4}))
        return NULL;
    ssize_t got = pread(output, text, sizeof text, 0);

    return cc_arena_printf(arena, "%.*s", got > 0 ? (int)got : 0, text);
}

static const char *field_of(const char *description, const char *label, struct cc_arena *arena) {
    const char *line = strstr(description, label);

    if (!line)
        die("inspect a path of an image: rdsquashfs has not printed %s", label + 1);
    line += strlen(label);
    return cc_arena_printf(arena, "%.*s", (int)strcspn(line, "\n"), line);
}

enum finding { DIRECTORY, MISSING, NO_DIRECTORY };

/* Follows symbolic links within the disk, as the guest does. Unless the result is NO_DIRECTORY, *ret is the absolute
 * path without links, in the arena. */
static enum finding resolve(int disk, const char *rest, struct cc_arena *arena, const char **ret) {
    enum finding finding = DIRECTORY;
    const char *done = "";
    int steps = 0;

    while (*(rest += strspn(rest, "/"))) {
        const char *name = cc_arena_printf(arena, "%.*s", (int)strcspn(rest, "/"), rest);
        const char *next = cc_arena_printf(arena, "%s/%s", done, name);

        rest += strlen(name);
        if (++steps > RESOLVE_STEPS_MAX)
            return NO_DIRECTORY;
        if (cc_text_equal(name, ".."))
            done = cc_arena_printf(arena, "%.*s", *done ? (int)(strrchr(done, '/') - done) : 0, done);
        if (cc_text_equal(name, "..") || cc_text_equal(name, "."))
            continue;
        const char *description = describe(disk, next, arena);
        const char *type = description ? field_of(description, TYPE_LABEL, arena) : "directory";

        if (cc_text_ends_with(type, "link")) {
            rest = cc_arena_printf(arena, "%s%s", field_of(description, TARGET_LABEL, arena), rest);
            done = *rest == '/' ? "" : done;
        } else if (cc_text_ends_with(type, "directory")) {
            finding = description ? finding : MISSING;
            done = next;
        } else {
            return NO_DIRECTORY;
        }
    }
    *ret = *done ? done : "/";
    return finding;
}

void mounts_check_paths(const json_t *config) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts = mounts_of(config, &arena), resolved = {0};
    struct cc_err err;

    for (const struct cc_mount *mount = mounts.items; mount < mounts.items + mounts.count; mount++) {
        int root cc_cleanup(cc_fd_close_p) = layer_open(config, LAYER_DISK);
        int data cc_cleanup(cc_fd_close_p) = layer_open_data(mount->prepared);
        const char *path = NULL;

        if (resolve(data, mount->sub_path, &arena, &path) != DIRECTORY)
            die("mount %s: its image has no directory %s; correct the subPath", mount->mount_path, mount->sub_path);
        if (resolve(root, mount->mount_path, &arena, &path) == NO_DIRECTORY)
            die("mount %s: the guest's image has a file on that path; choose another mountPath", mount->mount_path);
        if (cc_mounts_add(&resolved, (struct cc_mount){mount->image, path, "", ""}, &err) != 0)
            die("mount %s: in the guest's image it leads to %s: %s", mount->mount_path, path, err.msg);
    }
}

json_t *mounts_digests(const json_t *config) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts = mounts_of(config, &arena);
    json_t *digests = mounts.count > 0 ? json_array() : NULL;
    char digest[CC_DIGEST_BYTES];

    for (size_t i = 0; i < mounts.count; i++)
        if (layer_data_digest(mounts.items[i].prepared, digest))
            cc_json_append_new(digests, json_string(digest));
    return digests;
}

size_t mounts_open(const json_t *config, int ret_disks[MOUNT_DISKS_MAX]) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_mounts mounts = mounts_of(config, &arena);
    struct cg_mount_row rows[CG_MOUNTS_MAX] = {0};

    if (mounts.count == 0)
        return 0;
    for (size_t i = 0; i < mounts.count; i++) {
        snprintf(rows[i].path, sizeof rows[i].path, "%s", mounts.items[i].mount_path);
        snprintf(rows[i].sub_path, sizeof rows[i].sub_path, "%s", mounts.items[i].sub_path);
        ret_disks[1 + i] = layer_open_data(mounts.items[i].prepared);
    }
    ret_disks[0] = sealed_file(MOUNTS_FIELD, rows, mounts.count * sizeof *rows);
    if (ret_disks[0] < 0)
        die("create the table of mounts: %m");
    return 1 + mounts.count;
}
