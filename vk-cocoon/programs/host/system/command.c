#include "system/command.h"

#include <fcntl.h>
#include <fnmatch.h>
#include <libgen.h>
#include <sched.h>
#include <unistd.h>

#include "aio/process.h"
#include "base/text.h"

#define ERROR_BYTES_MAX 65536

static int enter_root(void *ctx) {
    const struct ch_command *command = ctx;

    if (command->mount_namespace) {
        int namespace = open(command->mount_namespace, O_RDONLY | O_CLOEXEC);

        return namespace < 0 ? -1 : setns(namespace, CLONE_NEWNS);
    }
    return chroot(command->root) != 0 ? -1 : chdir("/");
}

const char *ch_mount_namespace_of(const char *root, struct cc_arena *arena) {
    if (fnmatch("/proc/*/root", root, FNM_PATHNAME) != 0)
        return NULL;
    return cc_arena_printf(arena, "%s/ns/mnt", dirname(cc_arena_strdup(arena, root)));
}

int ch_run(struct ch_command command, struct cc_arena *arena, const char **ret, struct cc_err *err) {
    struct cc_process_options options = {
        .argv = command.argv, .before_exec = command.root ? enter_root : NULL, .before_exec_ctx = &command};
    struct cc_buf out cc_cleanup(cc_buf_done), errors cc_cleanup(cc_buf_done);
    struct cc_exit exit = {0};

    cc_buf_init(&out, CH_COMMAND_BYTES_MAX);
    cc_buf_init(&errors, ERROR_BYTES_MAX);
    CC_DEADLINE_MS(CH_COMMAND_MS);
    int rc =
        cc_process_run_with(&options, command.input, strlen(cc_text_or(command.input, "")), &out, &errors, &exit, err);

    if (rc == 0)
        rc = cc_buf_check(&out, command.argv[0], err);
    /* Later lines may quote the input, which has the tunnel's key. */
    if (rc == 0 && exit.status != 0)
        rc = cc_err_set(err, CC_IO, "%s ended with %s %d: %.*s", command.argv[0], exit.signal ? "signal" : "status",
                        exit.signal ? exit.signal : exit.status, (int)strcspn(errors.data, "\n"), errors.data);
    if (rc == 0 && ret)
        *ret = cc_arena_strdup(arena, out.data);
    return rc;
}
