#include "system/files.h"

#include <errno.h>
#include <fcntl.h>
#include <fts.h>
#include <glob.h>
#include <libgen.h>
#include <limits.h>
#include <stdio.h>
#include <sys/file.h>
#include <sys/sendfile.h>
#include <sys/stat.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"

#define LOCK_POLL_MS 250

bool ch_exists(const char *path) {
    return access(path, F_OK) == 0;
}

const char *ch_read_text(const char *path, struct cc_arena *arena) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, CH_TEXT_BYTES_MAX);
    return cc_file_read(path, &text, NULL) == 0 ? cc_arena_strdup(arena, text.data) : "";
}

const char *ch_read_line(const char *path, struct cc_arena *arena) {
    const char *text = ch_read_text(path, arena);

    return cc_arena_printf(arena, "%.*s", (int)strcspn(text, "\n"), text);
}

int ch_write_text(const char *path, const char *text, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (cc_text_equal(ch_read_text(path, &arena), text))
        return 0;
    if (mkdir(dirname(cc_arena_strdup(&arena, path)), 0755) != 0 && errno != EEXIST)
        return cc_err_errno(err, errno, "create the directory of %s", path);
    return cc_file_replace(path, text, strlen(text), 0644, err);
}

static int is_unreadable(const char *path, int number) {
    (void)path;
    return number != ENOENT && number != ENOTDIR;
}

int ch_find(const char *directory, const char *pattern, struct cc_arena *arena, struct cc_strlist *ret,
            struct cc_err *err) {
    glob_t found = {0};

    if (strpbrk(directory, "*?[{\\"))
        return cc_err_set(err, CC_INVALID, "%s: choose a directory without * ? [ { or \\ in its name", directory);
    int status = glob(cc_arena_printf(arena, "%s/%s", directory, pattern), GLOB_BRACE, is_unreadable, &found);

    for (size_t i = 0; i < found.gl_pathc; i++)
        cc_strlist_add(ret, arena, cc_arena_strdup(arena, found.gl_pathv[i]));
    globfree(&found);
    return status == 0 || status == GLOB_NOMATCH ? 0 : cc_err_set(err, CC_IO, "cannot list %s/%s", directory, pattern);
}

/* Visitors return false with errno set. */
static int walk(const char *top, bool (*visit)(const FTSENT *entry, const char *target), const char *to,
                struct cc_err *err) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(top);
    FTS *tree = fts_open((char *[]){copy, NULL}, FTS_PHYSICAL | FTS_NOCHDIR | FTS_XDEV, NULL);
    int rc = 0;

    if (!tree)
        return cc_err_errno(err, errno, "open %s", top);
    for (const FTSENT *entry = fts_read(tree); entry && rc == 0; entry = fts_read(tree)) {
        char *target cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", to, entry->fts_path + strlen(top));

        if (!visit(entry, target))
            rc = cc_err_errno(err, errno, "%s", target);
    }
    fts_close(tree);
    return rc;
}

static bool copy_file(const FTSENT *entry, const char *target) {
    int from cc_cleanup(cc_fd_close_p) = open(entry->fts_path, O_RDONLY | O_CLOEXEC);
    int to cc_cleanup(cc_fd_close_p) =
        from < 0 ? -1 : open(target, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, entry->fts_statp->st_mode & 0755);
    ssize_t sent = to < 0 ? -1 : 1;

    while (sent > 0)
        sent = sendfile(to, from, NULL, INT_MAX);
    return sent == 0 && fsync(to) == 0;
}

static bool sync_directory(const char *path) {
    int fd cc_cleanup(cc_fd_close_p) = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC);

    return fd >= 0 && fsync(fd) == 0;
}

static bool copy_entry(const FTSENT *entry, const char *target) {
    char link[PATH_MAX] = "";

    switch (entry->fts_info) {
    case FTS_D:
        return mkdir(target, 0755) == 0;
    case FTS_DP:
        return sync_directory(target);
    case FTS_SL:
        return readlink(entry->fts_path, link, sizeof link - 1) > 0 && symlink(link, target) == 0;
    case FTS_F:
        return copy_file(entry, target);
    default:
        errno = entry->fts_errno ? entry->fts_errno : EINVAL;
        return false;
    }
}

int ch_copy_tree(const char *from, const char *to, struct cc_err *err) {
    return walk(from, copy_entry, to, err) == 0 ? 0 : cc_err_wrap(err, "copy %s", from);
}

static bool remove_entry(const FTSENT *entry, const char *target) {
    return entry->fts_info == FTS_D || remove(target) == 0 || errno == ENOENT;
}

int ch_remove_tree(const char *path, struct cc_err *err) {
    return walk(path, remove_entry, path, err) == 0 ? 0 : cc_err_wrap(err, "remove");
}

int ch_rename(const char *from, const char *to, unsigned flags, struct cc_err *err) {
    char *copy cc_cleanup(cc_free_p) = cc_xstrdup(to);

    if (renameat2(AT_FDCWD, from, AT_FDCWD, to, flags) != 0 || !sync_directory(dirname(copy)))
        return cc_err_errno(err, errno, "rename %s to %s", from, to);
    return 0;
}

int ch_discard_tree(const char *path, const char *scratch, struct cc_err *err) {
    int rc = ch_remove_tree(scratch, err);

    if (rc == 0)
        rc = ch_rename(path, scratch, 0, err);
    return rc != 0 && rc != CC_NOT_FOUND ? rc : ch_remove_tree(scratch, err);
}

int ch_lock(const char *path, int *ret_fd, struct cc_err *err) {
    int fd = open(path, O_RDONLY | O_CLOEXEC);

    if (fd >= 0 && flock(fd, LOCK_EX | LOCK_NB) == 0) {
        *ret_fd = fd;
        return 0;
    }
    cc_fd_close(fd);
    return errno == EWOULDBLOCK ? cc_err_set(err, CC_EXISTS, "another process has locked %s", path)
                                : cc_err_errno(err, errno, "lock %s", path);
}

int ch_await_lock(const char *path, int64_t wait_ms, int *ret_fd, struct cc_err *err) {
    CC_DEADLINE_MS(wait_ms);
    int rc = ch_lock(path, ret_fd, err);

    while (rc == CC_EXISTS && cc_sleep_ms(LOCK_POLL_MS, NULL) == 0)
        rc = ch_lock(path, ret_fd, err);
    return rc;
}
