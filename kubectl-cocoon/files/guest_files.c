#include "files/guest_files.h"

#include <errno.h>
#include <inttypes.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "base/alloc.h"
#include "base/text.h"
#include "files/guest_pipe.h"
#include "files/guest_tools.h"
#include "view/output.h"

#define TAR_WORDS_MAX 7

/* Reads paths with the escapes of printf, one a line, and responds to each with one letter. */
static const char INSPECT[] = "while IFS= read -r p; do p=$(printf '%b.' \"$p\"); p=${p%.}; "
                              "if [ -d \"$p\" ]; then printf d; elif [ -e \"$p\" ]; then printf f; else printf m; fi; "
                              "done";

struct kc_guest_files {
    struct kc_app *app;
    const char *pod;
    struct kc_watchdog *watchdog;
    struct cc_buf messages; /* of the present transfer */
    struct kc_tools *tools; /* NULL = the rest is used */
    struct kc_pipe *tar, *shell;
    const char *tar_words[TAR_WORDS_MAX];
};

int kc_guest_files_open(struct kc_app *app, const char *pod, const char *set_uid, struct kc_watchdog *watchdog,
                        struct kc_guest_files **ret, struct cc_err *err) {
    struct kc_guest_files *files = cc_xmalloc(sizeof *files);

    *files = (struct kc_guest_files){.app = app, .pod = pod, .watchdog = watchdog};
    cc_buf_init(&files->messages, KC_GUEST_MESSAGE_BYTES_MAX);
    int rc = kc_tools_open(app, pod, set_uid, &files->messages, &files->tools, err);

    if (rc != 0 && rc != CC_UNSUPPORTED) {
        kc_guest_files_free(files);
        return rc;
    }
    *ret = files;
    return 0;
}

void kc_guest_files_free(struct kc_guest_files *files) {
    if (!files)
        return;
    kc_tools_free(files->tools);
    kc_pipe_free(files->tar);
    kc_pipe_free(files->shell);
    cc_buf_done(&files->messages);
    free(files);
}

bool kc_guest_files_has_tools(const struct kc_guest_files *files) {
    return files->tools != nullptr;
}

CC_YIELDS static int start_tool(struct kc_guest_files *files, const char *const *words, struct cc_err *err) {
    cc_buf_clear(&files->messages);
    return kc_tools_start(files->tools, words, err);
}

/* name: NULL = it reads an archive. */
CC_YIELDS static void start_tar(struct kc_guest_files *files, const char *flags, const char *directory,
                                const char *name) {
    const char *words[TAR_WORDS_MAX] = {"tar", flags, "-", "-C", cc_arena_strdup(&files->app->arena, directory), name};

    kc_pipe_free(files->tar);
    cc_buf_clear(&files->messages);
    memcpy((void *)files->tar_words, (const void *)words, sizeof words);
    files->tar = kc_pipe_new(files->app, files->pod, files->tar_words, !name, &files->messages);
}

CC_YIELDS static int inspect_by_tool(struct kc_guest_files *files, const char *path, enum kc_guest_kind *ret,
                                     struct cc_err *err) {
    char start[sizeof "4294967295 "] = "";
    int rc = start_tool(files, (const char *[]){"stat", path, nullptr}, err), exit_code = 0;
    int32_t mode = 0;

    for (size_t done = 0, count = 1; rc == 0 && count > 0 && done < sizeof start - 1; done += count)
        rc = kc_tools_read(files->tools, start + done, sizeof start - 1 - done, &count, err);
    if (rc != 0 || (rc = kc_tools_wait(files->tools, &exit_code, err)) != 0)
        return rc;
    start[strcspn(start, " ")] = '\0';
    if (exit_code == 0 && cc_parse_int32(start, 0, INT32_MAX, &mode))
        *ret = S_ISDIR((mode_t)mode) ? KC_GUEST_DIRECTORY : KC_GUEST_FILE;
    else
        *ret = exit_code == ENOENT || exit_code == ENOTDIR ? KC_GUEST_MISSING : KC_GUEST_UNKNOWN;
    return 0;
}

CC_YIELDS static int inspect_by_shell(struct kc_guest_files *files, const char *path, enum kc_guest_kind *ret,
                                      struct cc_err *err) {
    static const char *const command[] = {"sh", "-c", INSPECT, nullptr};
    char letter = 0;
    size_t count = 0;
    int rc = 0;

    if (!files->shell)
        files->shell = kc_pipe_new(files->app, files->pod, command, true, nullptr);
    for (const char *at = path; rc == 0 && *at; at++) {
        const char *escape = *at == '\n' ? "\\n" : "\\\\";

        rc =
            strchr("\n\\", *at) ? kc_pipe_write(files->shell, escape, 2, err) : kc_pipe_write(files->shell, at, 1, err);
    }
    if (rc == 0)
        rc = kc_pipe_write(files->shell, "\n", 1, err);
    if (rc == 0)
        rc = kc_pipe_read(files->shell, &letter, 1, &count, err);
    /* The image has no shell, or the connection is lost. */
    if (rc == CC_GONE || (rc == 0 && count == 0))
        rc = kc_pipe_wait(files->shell, &(int){0}, err);
    if (letter == 'd' || letter == 'f')
        *ret = letter == 'd' ? KC_GUEST_DIRECTORY : KC_GUEST_FILE;
    else
        *ret = letter == 'm' ? KC_GUEST_MISSING : KC_GUEST_UNKNOWN;
    return rc;
}

int kc_guest_files_inspect(struct kc_guest_files *files, const char *path, enum kc_guest_kind *ret,
                           struct cc_err *err) {
    return files->tools ? inspect_by_tool(files, path, ret, err) : inspect_by_shell(files, path, ret, err);
}

CC_YIELDS static int read_transfer(void *ctx, void *bytes, size_t capacity, size_t *ret_count, struct cc_err *err) {
    struct kc_guest_files *files = ctx;
    int rc = files->tools ? kc_tools_read(files->tools, bytes, capacity, ret_count, err)
                          : kc_pipe_read(files->tar, bytes, capacity, ret_count, err);

    if (rc == 0)
        kc_watchdog_note(files->watchdog, *ret_count);
    return rc;
}

CC_YIELDS static int write_transfer(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    struct kc_guest_files *files = ctx;
    int rc =
        files->tools ? kc_tools_write(files->tools, bytes, count, err) : kc_pipe_write(files->tar, bytes, count, err);

    if (rc == 0)
        kc_watchdog_note(files->watchdog, count);
    return rc;
}

int kc_guest_files_pack(struct kc_guest_files *files, const char *path, struct cc_reader *ret, struct cc_err *err) {
    struct cc_arena *arena = &files->app->arena;
    enum kc_guest_kind kind = KC_GUEST_UNKNOWN;

    *ret = (struct cc_reader){read_transfer, files};
    if (files->tools) {
        /* A guest that ignores the last word still keeps hard links, and names what it leaves out. */
        return start_tool(files, (const char *[]){"pack", path, "build", "copy", nullptr}, err);
    }
    int rc = inspect_by_shell(files, path, &kind, err);

    if (rc != 0)
        return rc;
    if (kind == KC_GUEST_DIRECTORY)
        start_tar(files, "-cf", path, ".");
    else
        start_tar(files, kind == KC_GUEST_FILE ? "-chf" : "-cf", dirname(cc_arena_strdup(arena, path)),
                  cc_arena_printf(arena, "./%s", basename(cc_arena_strdup(arena, path))));
    return 0;
}

int kc_guest_files_unpack(struct kc_guest_files *files, const char *directory, struct cc_writer *ret,
                          struct cc_err *err) {
    *ret = (struct cc_writer){write_transfer, files};
    if (files->tools)
        return start_tool(files, (const char *[]){"unpack", directory, nullptr}, err);
    start_tar(files, "-xpmf", directory, nullptr);
    return 0;
}

int kc_guest_files_write(struct kc_guest_files *files, const char *path, int64_t bytes, mode_t mode,
                         struct cc_writer *ret, struct cc_err *err) {
    char *size cc_cleanup(cc_free_p) = cc_xasprintf("%" PRId64, bytes);
    char *bits cc_cleanup(cc_free_p) = cc_xasprintf("%u", mode);

    *ret = (struct cc_writer){write_transfer, files};
    return start_tool(files, (const char *[]){"write", path, size, bits, "copy", nullptr}, err);
}

CC_YIELDS static int await_exit(struct kc_guest_files *files, int *ret_exit_code, struct cc_err *err) {
    return files->tools ? kc_tools_wait(files->tools, ret_exit_code, err)
                        : kc_pipe_wait(files->tar, ret_exit_code, err);
}

static void print_messages(struct kc_guest_files *files) {
    FILE *out = files->app->progress;

    for (char *rest = files->messages.data; rest && *rest;) {
        kc_print_inline(out, strsep(&rest, "\n"));
        fputc('\n', out);
    }
    if (files->messages.overflown)
        fputs("The guest's further messages are not shown.\n", out);
}

int kc_guest_files_finish(struct kc_guest_files *files, struct cc_err *err) {
    int exit_code = 0;
    int rc = await_exit(files, &exit_code, err);

    print_messages(files);
    if (rc != 0 || exit_code == 0)
        return rc;
    return cc_err_set(err, CC_IO, "not everything was copied: the guest's %s has exited with %d",
                      files->tools ? "file tool" : "tar", exit_code);
}

int kc_guest_files_abandon(struct kc_guest_files *files, struct cc_err *err) {
    return await_exit(files, &(int){0}, err);
}
