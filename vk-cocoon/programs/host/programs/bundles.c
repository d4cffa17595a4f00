#include "programs/bundles.h"

#include <errno.h>
#include <sys/stat.h>
#include <unistd.h>

#include "aio/fiber.h"
#include "base/file.h"
#include "base/text.h"
#include "obs/log.h"
#include "system/command.h"
#include "system/files.h"

#define DIGEST_DIGITS 64
#define CURRENT CH_BUNDLES "/current"
/* What is being added or removed. It belongs to the process that has locked CH_BUNDLES. */
#define SCRATCH CH_BUNDLES "/scratch"

static bool is_digest(const char *name) {
    return strlen(name) == DIGEST_DIGITS && strspn(name, "0123456789abcdef") == DIGEST_DIGITS;
}

static int remove_unless_used(const char *bundle, const char *scratch, struct cc_arena *arena, struct cc_err *err) {
    int lock cc_cleanup(cc_fd_close_p) = -1;
    int rc = ch_lock(cc_arena_printf(arena, "%s/id", bundle), &lock, err);

    if (rc == 0)
        rc = ch_discard_tree(bundle, scratch, err);
    if (rc == 0)
        cc_log_info("removed an unused QEMU", CC_KV("directory", bundle));
    return rc == CC_EXISTS ? 0 : rc;
}

/* The caller has locked CH_BUNDLES. A failure only wastes space. */
static void collect(const struct ch_host *host) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *scratch = ch_path(host, SCRATCH, &arena);
    char current[DIGEST_DIGITS + 2] = "";
    struct cc_strlist paths = {0};
    struct cc_err err = {0};

    if (readlink(ch_path(host, CURRENT, &arena), current, sizeof current - 1) < 0 || !is_digest(current))
        return;
    if (ch_remove_tree(scratch, &err) != 0 || ch_find(host->directory, CH_BUNDLES "/*", &arena, &paths, &err) != 0)
        cc_log_warn("older QEMUs are kept", CC_KV("error", err.msg));
    for (size_t i = 0; i < paths.count; i++) {
        const char *name = basename(paths.items[i]);

        if (is_digest(name) && !cc_text_equal(name, current) &&
            remove_unless_used(paths.items[i], scratch, &arena, &err) != 0)
            cc_log_warn("an older QEMU is kept", CC_KV("error", err.msg));
    }
}

CC_YIELDS static int add_bundle(const struct ch_host *host, const char *bundle, struct cc_arena *arena,
                                struct cc_err *err) {
    const char *scratch = ch_path(host, SCRATCH, arena);
    /* A machine also needs the firmware. */
    struct ch_command trial = {.argv = CH_WORDS("/usr/bin/qemu-system-x86_64", "-machine", "q35", "-nodefaults",
                                                "-no-user-config", "-display", "none", "-S", "-monitor", "stdio"),
                               .input = "quit\n",
                               .root = cc_arena_printf(arena, "%s%s", host->host_root, scratch)};
    int rc = ch_copy_tree(ch_source_path(host, CH_BUNDLES, arena), scratch, err);

    if (rc == 0 && ch_run(trial, NULL, NULL, err) != 0)
        return cc_err_wrap(err, "the image's QEMU does not run on this host (it needs x86-64, and a hosts.directory "
                                "that is not mounted noexec)");
    return rc != 0 ? rc : ch_rename(scratch, bundle, 0, err);
}

int ch_bundles_install(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *directory = ch_path(host, CH_BUNDLES, &arena), *scratch = ch_path(host, SCRATCH, &arena);
    const char *digest = ch_read_line(ch_source_path(host, CH_BUNDLES "/id", &arena), &arena);
    const char *bundle = cc_arena_printf(&arena, "%s/%s", directory, digest);
    int lock cc_cleanup(cc_fd_close_p) = -1;

    if (!is_digest(digest))
        return cc_err_set(err, CC_INVALID, "%s/" CH_BUNDLES "/id is not a digest; build the image again", host->source);
    if (mkdir(directory, 0755) != 0 && errno != EEXIST)
        return cc_err_errno(err, errno, "create %s", directory);
    int rc = ch_await_lock(directory, CH_BUNDLE_LOCK_MS, &lock, err);

    if (rc == 0)
        rc = ch_remove_tree(scratch, err);
    if (rc == 0 && !ch_exists(bundle))
        rc = add_bundle(host, bundle, &arena, err);
    /* An unchanged image writes nothing, so that the agent also starts on a full disk. */
    if (rc == 0 && !cc_text_equal(digest, ch_read_line(ch_path(host, CURRENT "/id", &arena), &arena))) {
        rc = symlink(digest, scratch) == 0 ? ch_rename(scratch, ch_path(host, CURRENT, &arena), 0, err)
                                           : cc_err_errno(err, errno, "create %s", scratch);
        if (rc == 0)
            cc_log_info("installed", CC_KV("directory", bundle));
    }
    if (rc == 0)
        collect(host);
    return rc;
}

void ch_bundles_collect_loop(void *host) {
    do {
        struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
        int lock cc_cleanup(cc_fd_close_p) = -1;

        if (ch_lock(ch_path(host, CH_BUNDLES, &arena), &lock, NULL) == 0)
            collect(host);
    } while (cc_sleep_ms(CH_BUNDLE_COLLECT_MS, NULL) == 0);
}
