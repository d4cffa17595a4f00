/* `kubectl cocoon cp`. */
#include "commands/commands.h"

#include <libgen.h>
#include <string.h>
#include <sys/stat.h>

#include "base/text.h"
#include "cluster/kubectl_exec.h"
#include "commands/main_pod.h"
#include "files/upload.h"
#include "meta/vm_name.h"

#define KUBECTL_FAILED 1

/* As in Docker, a download goes into an existing directory. kubectl does not do that. */
static const char *download_target(const char *remote_path, const char *local_path, struct cc_arena *arena) {
    const char *name = basename(cc_arena_strdup(arena, remote_path));
    struct stat status;

    if (stat(local_path, &status) != 0 || !S_ISDIR(status.st_mode) || cc_text_equal(name, ".."))
        return local_path;
    return cc_arena_printf(arena, "%s/%s", local_path, name);
}

/* kubectl reports success for the download of a missing path. A guest without `test` passes. */
CC_YIELDS static int check_source(struct kc_app *app, const char *pod, const char *path, struct cc_err *err) {
    int exit_code = 0;
    int rc = kc_kubectl_test_path(app, pod, "-e", path, &exit_code, err);

    if (rc != 0 || exit_code != KUBECTL_FAILED)
        return rc;
    rc = kc_main_pod_check_exec(app, pod, err);
    return rc != 0 ? rc
                   : cc_err_set(err, CC_NOT_FOUND, "cannot copy %s: the guest has no such path, or did not respond",
                                app->arguments.session.remote);
}

CC_YIELDS static int copy(struct kc_app *app, const char *pod, struct cc_err *err) {
    const struct kc_session_arguments *session = &app->arguments.session;
    const char *path = strchr(session->remote, ':') + 1;

    if (session->is_upload)
        return kc_upload(app, pod, session->local_path, path, err);
    struct cc_strlist words = {0};
    int rc = check_source(app, pod, path, err);

    if (rc != 0)
        return rc;
    cc_strlist_add(&words, &app->arena, "--");
    cc_strlist_add(&words, &app->arena, cc_arena_printf(&app->arena, "%s:%s", pod, path));
    cc_strlist_add(&words, &app->arena, download_target(path, session->local_path, &app->arena));
    return kc_kubectl_run(app, "cp", &words, &app->exit_code, err);
}

int kc_copy(struct kc_app *app, struct cc_err *err) {
    const char *set = app->arguments.names[0];
    int rc = kc_main_pod_await(app, set, err);

    return rc != 0 ? rc : copy(app, cc_agent_pod_name(set, 0, &app->arena), err);
}
