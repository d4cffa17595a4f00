#include "cluster/apply.h"

#include "aio/fiber.h"
#include "base/json.h"
#include "cluster/cluster.h"
#include "view/output.h"

struct batch {
    struct kc_app *app;
    const struct kc_change_kind *kind;
    struct cc_err last_error;
    json_t *objects;
};

static void fail(struct batch *batch, struct kc_change *change, int rc, const struct cc_err *why) {
    if (batch->last_error.code != 0)
        fprintf(batch->app->progress, "%s\n", kc_error_text(&batch->last_error, &batch->app->arena));
    batch->last_error = *why;
    batch->last_error.code = rc;
    change->has_failed = true;
}

/* The API server or the operator has given its verdict, so nothing continues that the error does not name. */
static bool is_verdict(int rc) {
    return rc == CC_INVALID || rc == CC_NOT_FOUND || rc == CC_EXISTS || rc == CC_CONFLICT;
}

static void print_outcome(const struct kc_change *change, const char *preface) {
    if (change->outcome && !change->app->arguments.dry_run)
        fprintf(change->app->progress, "%s%s\n", preface, change->outcome);
}

CC_YIELDS static int await(struct batch *batch, struct kc_change *change, struct cc_mono start, struct cc_err *err) {
    struct kc_app *app = batch->app;
    struct cc_kube_ref ref = kc_ref(app, batch->kind->resource, change->name);

    change->generation = cc_json_int(cc_json_member(change->object, "metadata"), "generation", 0);
    int rc = kc_wait(app, start, batch->kind->probe, change, err);
    if (rc != 0)
        return rc;
    change->outcome = NULL;
    if (!kc_output_is_document(app->arguments.output))
        return 0;
    cc_json_decref_p(&change->object);
    return cc_kube_get(&app->kube, &ref, &change->object, err);
}

static void report(struct batch *batch, const struct kc_change *change) {
    const struct kc_arguments *arguments = &batch->app->arguments;

    /* kubectl hides these too. JSON has always included them. */
    if (arguments->output == KC_OUTPUT_YAML)
        json_object_del(cc_json_member(change->object, "metadata"), "managedFields");
    if (kc_output_is_document(arguments->output))
        cc_json_append_new(batch->objects, json_incref(change->object));
    else if (arguments->output == KC_OUTPUT_NAME)
        fprintf(batch->app->out, "%s/%s\n", change->type, change->name);
    else
        fprintf(batch->app->out, "%s/%s %s%s\n", change->type, change->name, change->result,
                arguments->dry_run ? " (server dry run)" : "");
    fflush(batch->app->out);
}

/* As in kubectl, the command line decides between an object and a List, not the number of results. */
static void print_objects(const struct batch *batch, size_t count) {
    const struct kc_arguments *arguments = &batch->app->arguments;
    bool is_single = (arguments->name_count > 0 || arguments->command == KC_CREATE) && count == 1;
    json_t *list cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:O}", "apiVersion", "v1", "kind", "List", "items", batch->objects);
    const json_t *document = is_single ? json_array_get(batch->objects, 0) : list;

    if (document)
        kc_print_document(batch->app->out, arguments->output, document);
}

int kc_apply(struct kc_app *app, const struct kc_change_kind *kind, const char *const *names, size_t count,
             struct cc_err *err) {
    struct batch batch = {.app = app, .kind = kind, .objects = json_array()};
    struct kc_change *changes = CC_ARENA_ARRAY(&app->arena, struct kc_change, count + 1);
    size_t written = 0;

    for (; written < count && batch.last_error.code != CC_CANCELED; written++) {
        struct cc_err why = {0};
        changes[written] = (struct kc_change){
            .app = app, .ctx = kind->ctx, .name = names[written], .type = kind->type, .index = written};
        int rc = kind->write(&changes[written], &why);
        if (rc != 0)
            fail(&batch, &changes[written], rc, &why);
        if (rc != 0 && rc != CC_DENIED && !is_verdict(rc))
            print_outcome(&changes[written], "The request may have reached the cluster. If it has: ");
    }
    struct cc_mono start = cc_now_mono();
    for (size_t i = 0; i < written; i++) {
        struct cc_err why = {0};
        bool is_interrupted = app->arguments.wait && batch.last_error.code == CC_CANCELED;
        int rc = app->arguments.wait && !is_interrupted && !changes[i].has_failed
                     ? await(&batch, &changes[i], start, &why)
                     : 0;
        if (!changes[i].has_failed && (is_interrupted || (rc != 0 && !is_verdict(rc))))
            print_outcome(&changes[i], "");
        if (rc != 0)
            fail(&batch, &changes[i], rc, &why);
        if (!changes[i].has_failed && !is_interrupted)
            report(&batch, &changes[i]);
        json_decref(changes[i].object);
    }
    if (kc_output_is_document(app->arguments.output))
        print_objects(&batch, count);
    json_decref(batch.objects);
    if (batch.last_error.code != 0)
        *err = batch.last_error;
    return batch.last_error.code;
}
