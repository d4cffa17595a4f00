/* `kubectl cocoon list`. */
#include "commands/commands.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "commands/sandbox_list.h"
#include "view/output.h"

static void print(struct kc_app *app, const struct kc_sandbox *sandboxes, size_t count) {
    if (kc_output_is_document(app->arguments.output)) {
        json_t *document cc_cleanup(cc_json_decref_p) = kc_sandboxes_json(sandboxes, count);

        kc_print_document(app->out, app->arguments.output, document);
    } else if (count == 0) {
        fprintf(app->progress, *app->namespace ? "No sandboxes found in %s namespace.\n" : "No sandboxes found.%s\n",
                app->namespace);
    } else if (app->arguments.output == KC_OUTPUT_NAME) {
        for (size_t i = 0; i < count; i++)
            fprintf(app->out, "%s/%s\n", sandboxes[i].claim ? KC_CLAIM_TYPE : KC_SET_TYPE,
                    kc_sandbox_meta(&sandboxes[i])->name);
    } else {
        kc_sandboxes_print(sandboxes, count, &app->arguments, cc_now_wall(), app->out);
    }
}

int kc_list_sandboxes(struct kc_app *app, struct cc_err *err) {
    struct kc_sandbox_list list cc_cleanup(kc_sandbox_list_done) = {0};
    int rc = kc_sandbox_list_read(app, &list, err);

    if (rc == 0)
        print(app, list.items, list.count);
    return rc;
}
