#include "upgrade/confirm.h"

#include <string.h>

#include "base/codec.h"
#include "base/text.h"

void cc_upgrade_add_loss(json_t *findings, const char *message, const char *remedy, const char *loss) {
    char digest[CC_SHA256_HEX_BYTES];

    cc_sha256_hex_of(loss, strlen(loss), digest);
    cc_json_append_new(findings, json_pack("{s:s, s:s, s:s}", "message", message, "remedy", remedy, "loss", digest));
}

void cc_upgrade_confirm(json_t *findings, const char *value) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *losses = "";
    char digest[CC_SHA256_HEX_BYTES];
    json_t *finding;
    size_t i;

    json_array_foreach (findings, i, finding)
        losses = cc_arena_printf(&arena, "%s%s", losses, cc_text_or(cc_json_text(finding, "loss"), ""));
    cc_sha256_hex_of(losses, strlen(losses), digest);
    /* Helm would read digits alone as a number. */
    const char *needed = cc_arena_printf(&arena, "yes-%.16s", digest);

    json_array_foreach (findings, i, finding) {
        if (!cc_json_member(finding, "loss"))
            continue;
        if (cc_text_equal(value, needed))
            cc_json_set_bool(finding, "warning", true);
        else
            cc_json_set_text(finding, "remedy",
                             cc_arena_printf(&arena,
                                             "%s. To accept all refusals that name this value, set " CC_UPGRADE_CONFIRM
                                             "=%s",
                                             cc_json_text(finding, "remedy"), needed));
    }
}
