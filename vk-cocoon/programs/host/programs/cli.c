#include "programs/cli.h"

#include "base/json.h"
#include "base/text.h"
#include "system/command.h"
#include "system/guests.h"

#define COMMAND(host, arena, ...)                                                                                      \
    ((struct ch_command){.argv = CH_WORDS(ch_path(host, CH_CLI, arena), __VA_ARGS__), .root = (host)->host_root})

int ch_cli_list_snapshots(const struct ch_host *host, json_t **ret, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *snapshots cc_cleanup(cc_json_decref_p) = NULL;
    const char *text = "";
    int rc = ch_check_no_snapshots(host, err);

    if (rc != CC_EXISTS)
        return rc;
    rc = ch_run(COMMAND(host, &arena, "snapshot", "list", "-o", "json"), &arena, &text, err);
    if (rc != 0)
        return rc;
    if (cc_json_parse(text, strlen(text), CH_COMMAND_BYTES_MAX, &snapshots, NULL) != 0 || !json_array_size(snapshots))
        return cc_err_set(err, CC_EXISTS,
                          "the CLI lists no snapshot, but %s/snapshot/localfile has files: move or delete them",
                          host->root_directory);
    *ret = json_incref(snapshots);
    return 0;
}

int ch_cli_remove_snapshots(const struct ch_host *host, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    json_t *snapshots cc_cleanup(cc_json_decref_p) = NULL;
    int rc = ch_cli_list_snapshots(host, &snapshots, err);

    for (size_t i = 0; rc == 0 && i < json_array_size(snapshots); i++) {
        const char *id = cc_json_text_dup(json_array_get(snapshots, i), "id", &arena);

        rc = ch_run(COMMAND(host, &arena, "snapshot", "rm", id), NULL, NULL, err);
    }
    return rc;
}

/* The CLI has one exit status for all errors, so only its words tell that an image is absent. */
int ch_cli_find_image(const struct ch_host *host, const char *name, struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    if (ch_run(COMMAND(host, &arena, "image", "inspect", name), NULL, NULL, err) == 0)
        return 0;
    err->code = cc_text_contains(err->msg, "not found in any backend") ? CC_NOT_FOUND : CC_IO;
    return err->code;
}
