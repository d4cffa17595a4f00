#include "files/view.h"

#include <errno.h>
#include <fnmatch.h>
#include <limits.h>
#include <linux/openat2.h>
#include <search.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>

#include "files/directory.h"
#include "files/mount_table.h"
#include "process/trust.h"
#include "process/trust_variables.h"
#include "system/io.h"

#define VOLUME_PREFIX "volume-"
#define LINKS_MAX 40 /* on the way to one file, as in Linux */

enum {
    OURS = 1,        /* with all that is below it */
    CREATED = 2,     /* a mount point or the WORKDIR, which is created empty if the image lacks it */
    HAS_TRUST = 4,   /* the CA and its variables are added to this file */
    OVERWRITTEN = 8, /* if the image has this file */
};
/* A path with one of these roles, or a directory above one. */
struct place {
    char *path;
    char *volume; /* its directory on the disk, or NULL */
    unsigned roles;
};

static int by_path(const void *one, const void *other) {
    return strcmp(((const struct place *)one)->path, ((const struct place *)other)->path);
}

static void free_place(void *node) {
    struct place *place = node;

    free(place->path);
    free(place->volume);
    free(place);
}

static struct place *find_place(const struct cg_view *view, const char *path) {
    struct place *const *found = tfind(&(struct place){.path = (char *)path}, &view->places, by_path);

    return found ? *found : NULL;
}

static struct place *add_place(struct cg_view *view, const char *path, unsigned roles) {
    struct place *place = find_place(view, path);

    if (!place) {
        char *parent CG_AUTO_FREE = cg_format("%.*s", (int)(strrchr(path, '/') - path), path);

        place = cg_resize(NULL, sizeof *place);
        *place = (struct place){.path = cg_format("%s", path)};
        if (!tsearch(place, &view->places, by_path))
            abort();
        if (*parent)
            add_place(view, parent, 0);
    }
    place->roles |= roles;
    return place;
}

static char *path_of(int fd) {
    char *link CG_AUTO_FREE = cg_format("/proc/self/fd/%d", fd);
    char path[PATH_MAX] = "";

    return readlink(link, path, sizeof path - 1) > 0 ? cg_format("%s", cg_equal(path, "/") ? "" : path) : NULL;
}

/* Adds the file that `path` leads to in the overlay, since Cocoon writes through links. */
static void add_target(struct cg_view *view, const char *path, unsigned roles) {
    struct open_how how = {.flags = O_PATH | O_CLOEXEC, .resolve = RESOLVE_IN_ROOT};
    int fd CG_AUTO_CLOSE = (int)syscall(SYS_openat2, view->root, path, &how, sizeof how);
    char *top CG_AUTO_FREE = path_of(view->root);
    char *whole CG_AUTO_FREE = fd < 0 ? NULL : path_of(fd);
    const char *target = top && whole ? cg_after(whole, top) : NULL;

    add_place(view, target && *target == '/' ? target : path, roles);
}

/* A volume may be mounted again elsewhere. Its first mount is ours. */
static bool add_mounts(struct cg_view *view, char *table) {
    struct cg_words seen __attribute__((cleanup(cg_words_done))) = {0};
    struct cg_mount_line line;
    struct stat disk;

    if (fstat(view->disk, &disk) < 0)
        return false;
    while (table) {
        if (!cg_mount_line_parse(cg_field(&table, "\n"), &line) || strlen(line.point) >= PATH_MAX)
            continue;
        struct place *place = add_place(view, line.point, CREATED);
        bool is_new = line.device == disk.st_dev && cg_after(line.source, "/" VOLUME_PREFIX) &&
                      !strchr(line.source + 1, '/') && !place->volume;

        for (size_t i = 0; is_new && i < seen.count; i++)
            is_new = !cg_equal(seen.items[i], line.source);
        if (is_new) {
            place->volume = cg_format("%s", line.source + 1);
            cg_words_add(&seen, line.source);
            cg_words_add(&view->volumes, line.point);
        }
    }
    return true;
}

static void add_workdir(struct cg_view *view) {
    size_t bytes = 0;
    char *data CG_AUTO_FREE = cg_read_file(view->image, &CG_IMAGE_PATH[1], CG_IMAGE_BYTES_MAX, &bytes);
    struct cg_image image = cg_image_parse(data, bytes);

    if (strlen(image.workdir) < PATH_MAX)
        add_target(view, image.workdir, CREATED);
    cg_image_done(&image);
}

bool cg_view_init(struct cg_view *view, int root, int image, int disk, char *mount_table) {
    static const char *const ours[] = {"/.cocoon", "/boot/vmlinuz-cocoon", "/boot/initrd.img-cocoon", "/run/cocoon",
                                       CG_TRUST_LINK};
    struct cg_words trust __attribute__((cleanup(cg_words_done))) = {0};

    *view = (struct cg_view){.root = root, .image = image, .disk = disk};
    if (root < 0 || image < 0 || disk < 0)
        return false;
    for (size_t i = 0; i < CG_LENGTH(ours); i++)
        add_place(view, ours[i], OURS);
    cg_trust_list_files(&trust);
    for (size_t i = 0; i < trust.count; i++)
        add_target(view, trust.items[i], HAS_TRUST);
    add_place(view, "/var/lib/dbus/machine-id", OVERWRITTEN);
    add_workdir(view);
    return add_mounts(view, mount_table);
}

void cg_view_done(struct cg_view *view) {
    cg_close(&view->root);
    cg_close(&view->image);
    cg_close(&view->disk);
    cg_words_done(&view->volumes);
    tdestroy(view->places, free_place);
    view->places = NULL;
}

void cg_file_done(struct cg_file *file) {
    free(file->text);
    file->text = NULL;
}

/* update-ca-certificates links to the CA, and links to that link. */
static bool is_link_to_ca(const struct cg_file *file, const char *path) {
    char target[PATH_MAX] = "";

    return S_ISLNK(file->status.st_mode) && cg_after(path, "/etc/") &&
           readlinkat(file->parent, file->name, target, sizeof target - 1) > 0 &&
           (fnmatch("*" CG_TRUST_ANCHOR ".crt", target, 0) == 0 || fnmatch("*" CG_TRUST_ANCHOR ".pem", target, 0) == 0);
}

/* NULL unless it is a regular file of text that cg_trust could have written. */
static char *read_text(int parent, const char *name) {
    size_t bytes = 0;
    char *text CG_AUTO_FREE = cg_read_file(parent, name, 2 * CG_TRUST_BYTES_MAX, &bytes);

    return text && strlen(text) == bytes ? cg_format("%s", text) : NULL;
}

static void use_original(const struct cg_view *view, const char *path, const struct stat *original,
                         struct cg_file *file) {
    *file = (struct cg_file){.state = CG_FILE_PRESENT, .parent = view->image, .name = path + 1, .status = *original};
}

/* `original` is NULL if the image lacks the file. */
static void remove_trust(const struct cg_view *view, const char *path, const struct stat *original,
                         struct cg_file *file) {
    char *text CG_AUTO_FREE = read_text(file->parent, file->name);
    char *rest CG_AUTO_FREE = text ? cg_trust_remove(text) : NULL;

    if (!rest || cg_equal(rest, text))
        return;
    char *first CG_AUTO_FREE = original && S_ISREG(original->st_mode) ? read_text(view->image, path + 1) : NULL;

    if (first && cg_equal(first, rest)) {
        use_original(view, path, original, file);
    } else if (!original && !*rest) {
        file->state = CG_FILE_OURS;
    } else {
        file->text = cg_format("%s", rest);
        file->status.st_size = (off_t)strlen(rest);
    }
}

/* Marks a file that the image lacks as ours if it exists only as a mount point, or only to hold files of ours. */
static bool hide_if_unused(const struct cg_view *view, const struct place *place, struct cg_file *file) {
    struct cg_words names __attribute__((cleanup(cg_words_done))) = {0};
    int directory CG_AUTO_CLOSE = -1;

    if (S_ISREG(file->status.st_mode) && file->status.st_size == 0 && place->roles & CREATED)
        file->state = CG_FILE_OURS;
    if (file->status.st_mode != (S_IFDIR | 0755) || file->status.st_uid != geteuid())
        return true;
    if (!cg_directory_open(file->parent, file->name, &directory) || !cg_directory_list(directory, &names))
        return false;
    for (size_t i = 0; i < names.count; i++) {
        char *path CG_AUTO_FREE = cg_child_path(place->path, names.items[i]);
        struct cg_file child __attribute__((cleanup(cg_file_done))) = {0};

        if (path && !cg_view_find(view, directory, names.items[i], path, &child))
            return false;
        if (!path || child.state == CG_FILE_PRESENT)
            return true;
    }
    if (names.count > 0 || place->roles & CREATED)
        file->state = CG_FILE_OURS;
    return true;
}

bool cg_view_find(const struct cg_view *view, int parent, const char *name, const char *path, struct cg_file *ret) {
    const struct place *place = find_place(view, path);
    struct stat original;

    *ret = (struct cg_file){.state = CG_FILE_MISSING, .parent = parent, .name = name};
    if (place && place->roles & OURS) {
        ret->state = CG_FILE_OURS;
        return true;
    }
    if (place && place->volume)
        *ret = (struct cg_file){.parent = view->disk, .name = place->volume, .is_volume = true};
    if (ret->parent < 0)
        return true;
    if (fstatat(ret->parent, ret->name, &ret->status, AT_SYMLINK_NOFOLLOW) < 0)
        return errno == ENOENT;
    ret->state = is_link_to_ca(ret, path) ? CG_FILE_OURS : CG_FILE_PRESENT;
    if (!place)
        return true;
    bool is_in_image = fstatat(view->image, path + 1, &original, AT_SYMLINK_NOFOLLOW) == 0;

    if (S_ISREG(ret->status.st_mode) && place->roles & HAS_TRUST)
        remove_trust(view, path, is_in_image ? &original : NULL, ret);
    else if (S_ISREG(ret->status.st_mode) && place->roles & OVERWRITTEN && is_in_image)
        use_original(view, path, &original, ret);
    return is_in_image || hide_if_unused(view, place, ret);
}

/* Goes along `way`, which it modifies, up to the first link or "..". Returns the way from the root that is equivalent
 * after that step, which the caller frees, or nullptr at the end. */
static char *advance(const struct cg_view *view, char *way, struct cg_words *into) {
    char *reached CG_AUTO_FREE = cg_format("%s", "");
    int directory CG_AUTO_CLOSE = fcntl(view->root, F_DUPFD_CLOEXEC, 0);

    while (way) {
        const char *name = cg_field(&way, "/"), *rest = way ? way : "";
        struct cg_file file __attribute__((cleanup(cg_file_done))) = {0};
        char target[PATH_MAX] = "";
        int inner = -1;

        if (!*name || cg_equal(name, "."))
            continue;
        if (cg_equal(name, ".."))
            return cg_format("%.*s/%s", *reached ? (int)(strrchr(reached, '/') - reached) : 0, reached, rest);
        char *path = cg_format("%s/%s", reached, name);
        bool is_present = cg_view_find(view, directory, name, path, &file) && file.state == CG_FILE_PRESENT;

        if (is_present && readlinkat(file.parent, file.name, target, sizeof target - 1) > 0) {
            cg_words_add(into, path);
            free(path);
            return cg_format("%s/%s/%s", *target == '/' ? "" : reached, target, rest);
        }
        if (is_present)
            cg_directory_open(file.parent, file.name, &inner);
        cg_close(&directory);
        directory = inner;
        free(reached);
        reached = path;
    }
    cg_words_add(into, reached);
    return nullptr;
}

void cg_view_resolve(const struct cg_view *view, const char *path, struct cg_words *into) {
    char *way CG_AUTO_FREE = cg_format("%s", path);

    for (size_t first = into->count; way && into->count - first <= LINKS_MAX;) {
        char *next = advance(view, way, into);

        free(way);
        way = next;
    }
}
