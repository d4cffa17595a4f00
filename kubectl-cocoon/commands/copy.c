/* `kubectl cocoon cp`. */
#include "commands/commands.h"

#include <string.h>

#include "cluster/cluster.h"
#include "commands/main_pod.h"
#include "files/download.h"
#include "files/upload.h"
#include "meta/vm_name.h"

CC_YIELDS static int copy(struct kc_app *app, struct kc_guest_files *guest, struct cc_err *err) {
    const struct kc_session_arguments *session = &app->arguments.session;
    const char *remote_path = strchr(session->remote, ':') + 1;
    int64_t limit_bytes = session->limit_bytes > 0 ? session->limit_bytes : KC_DEFAULT_LIMIT_BYTES;
    struct kc_omissions omissions = {.out = app->progress};
    int rc = session->is_upload ? kc_upload(guest, session->local_path, remote_path, &omissions, err)
                                : kc_download(guest, remote_path, session->local_path, limit_bytes, &omissions, err);

    if (rc == 0 && omissions.failures > 0)
        return cc_err_set(err, CC_IO, "not everything was copied: %zu %s failed", omissions.failures,
                          omissions.failures == 1 ? "path has" : "paths have");
    return rc;
}

int kc_copy(struct kc_app *app, struct cc_err *err) {
    const char *name = app->arguments.names[0];
    const struct cc_cocoonset *set = nullptr;
    struct kc_guest_files *guest = nullptr;
    struct kc_watchdog watchdog;
    int rc = kc_main_pod_await(app, name, err);

    if (rc != 0 || (rc = kc_get_set(app, name, &set, err)) != 0)
        return rc;
    kc_watchdog_start(&watchdog, app->loop, app->arguments.timeout_ms);
    rc = kc_guest_files_open(app, cc_agent_pod_name(name, 0, &app->arena), set->base.meta.uid, &watchdog, &guest, err);
    if (rc == 0)
        rc = copy(app, guest, err);
    rc = kc_watchdog_stop(&watchdog, rc, err);
    kc_guest_files_free(guest);
    cc_object_unref(&set->base);
    return rc;
}
