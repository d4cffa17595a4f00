#include "system/guests.h"

#include <libgen.h>

#include "system/files.h"

static int check_none(const struct ch_host *host, const char *files, const char *what, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_strlist found = {0};
    int rc = ch_find(host->root_directory, files, &arena, &found, err);

    if (rc != 0 || found.count == 0)
        return rc;
    return cc_err_set(err, CC_EXISTS, "this host has a %s in %s", what,
                      dirname(cc_arena_strdup(&arena, found.items[0])));
}

int ch_check_no_vms(const struct ch_host *host, struct cc_err *err) {
    return check_none(host, "run/*/*/{*.raw,*.qcow2,memory*}", "guest", err);
}

int ch_check_no_snapshots(const struct ch_host *host, struct cc_err *err) {
    return check_none(host, "snapshot/localfile/*/*", "snapshot", err);
}
