/* `kubectl cocoon status [SET...] [--watch]`. */
#include "commands/commands.h"

#include <stdlib.h>

#include "aio/fiber.h"
#include "aio/sync.h"
#include "api/cocoonhibernation.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/cluster.h"
#include "meta/keys.h"
#include "view/output.h"
#include "view/tree.h"

#define WATCH_PAUSE_MS 200 /* between two prints, so that a burst of events is shown once */

enum { SETS, PODS, HIBERNATIONS, KINDS };

struct reading {
    struct cc_object_list lists[KINDS];
};

struct screen {
    struct kc_app *app;
    struct kc_table table;
    json_t *shown; /* "namespace/name" -> the set's JSON when it was last printed; NULL before the first print */
};

static void reading_done(struct reading *reading) {
    for (int kind = 0; kind < KINDS; kind++)
        cc_object_list_done(&reading->lists[kind]);
}

static const char *pod_selector(struct kc_app *app) {
    if (app->arguments.name_count != 1)
        return CC_KEY_SET_NAME;
    return cc_arena_printf(&app->arena, "%s=%s", CC_KEY_SET_NAME, app->arguments.names[0]);
}

/* --- printing ----------------------------------------------------------------------------------------------------- */

static const char *key_of(const json_t *set, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s/%s", cc_json_text(set, "namespace"), cc_json_text(set, "name"));
}

/* On standard error, like kubectl's warnings, so that the table keeps its form. */
static void warn_of_losses(struct kc_app *app, const json_t *set, const json_t *before, struct cc_arena *arena) {
    const json_t *losses = cc_json_member(set, "stateLosses");
    const json_t *loss;
    size_t i;

    if (json_equal(losses, cc_json_member(before, "stateLosses")))
        return;
    json_array_foreach (losses, i, loss) {
        const char *message = cc_json_text(loss, "message");
        kc_print_inline(app->progress,
                        cc_arena_printf(arena, "Warning: pod %s/%s lost its guest's memory at %s (%s)%s%s",
                                        cc_json_text(set, "namespace"), cc_json_text(loss, "podName"),
                                        cc_text_or(cc_json_text(loss, "time"), "an unknown time"),
                                        cc_json_text(loss, "cause"), message ? ": " : "", cc_text_or(message, "")));
        fputc('\n', app->progress);
    }
}

/* The lines of the sets that differ from what was last printed. sets: the same sets as JSON, in the same order. */
static struct kc_lines changed_lines(const struct screen *screen, const struct kc_lines *all, const json_t *sets,
                                     struct cc_arena *arena) {
    struct kc_lines changed = {.items = CC_ARENA_ARRAY(arena, struct kc_line, all->count + 1)};
    bool has_changed = false;
    size_t set_index = 0;

    for (size_t i = 0; i < all->count; i++) {
        if (cc_text_equal(all->items[i].role, "set")) {
            const json_t *set = json_array_get(sets, set_index++);
            has_changed = !json_equal(set, cc_json_member(screen->shown, key_of(set, arena)));
        }
        if (has_changed)
            changed.items[changed.count++] = all->items[i];
    }
    return changed;
}

static void print_text(struct screen *screen, const struct kc_lines *lines, const json_t *current) {
    struct kc_app *app = screen->app;
    const char *key;
    json_t *set;

    if (!screen->shown && lines->count == 0 && app->arguments.all_namespaces)
        fputs("No CocoonSets found.\n", app->progress);
    else if (!screen->shown && lines->count == 0)
        fprintf(app->progress, "No CocoonSets found in %s namespace.\n", app->namespace);
    for (size_t i = 0; app->arguments.output == KC_OUTPUT_NAME && i < lines->count; i++) {
        if (cc_text_equal(lines->items[i].role, "set"))
            fprintf(app->out, KC_SET_TYPE "/%s\n", lines->items[i].object->meta.name);
    }
    if (app->arguments.output != KC_OUTPUT_NAME && lines->count > 0) {
        kc_tree_print(lines, &screen->table, app->out);
        screen->table.no_headers = true;
    }
    fflush(app->out);
    json_object_foreach (screen->shown, key, set) {
        if (!cc_json_member(current, key))
            fprintf(app->progress, "CocoonSet %s was deleted.\n", key);
    }
}

/* Prints what differs from the last call: in a table the sets that changed, in JSON and YAML the whole document. */
static void show(struct screen *screen, const struct reading *reading) {
    struct kc_app *app = screen->app;
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct kc_view view = {
        .sets = reading->lists[SETS].items,
        .set_count = reading->lists[SETS].count,
        .pods = reading->lists[PODS].items,
        .pod_count = reading->lists[PODS].count,
        .hibernations = reading->lists[HIBERNATIONS].items,
        .hibernation_count = reading->lists[HIBERNATIONS].count,
        .now = cc_now_wall(),
        .with_namespace = app->arguments.all_namespaces,
    };
    struct kc_lines lines;
    json_t *set;
    size_t i;

    kc_tree_build(&view, &arena, &lines);
    json_t *document cc_cleanup(cc_json_decref_p) = kc_tree_json(&lines);
    const json_t *sets = cc_json_member(document, "sets");
    json_t *current = json_object();
    json_array_foreach (sets, i, set)
        cc_json_set_new(current, key_of(set, &arena), json_incref(set));
    if (!kc_output_is_document(app->arguments.output)) {
        struct kc_lines changed = changed_lines(screen, &lines, sets, &arena);
        print_text(screen, &changed, current);
        json_array_foreach (sets, i, set)
            warn_of_losses(app, set, cc_json_member(screen->shown, key_of(set, &arena)), &arena);
    } else if (!json_equal(current, screen->shown)) {
        if (screen->shown && app->arguments.output == KC_OUTPUT_YAML)
            fputs("---\n", app->out);
        kc_print_document(app->out, app->arguments.output, document);
        fflush(app->out);
    }
    json_decref(screen->shown);
    screen->shown = current;
}

/* --- reading once ------------------------------------------------------------------------------------------------- */

static bool is_among(const char *name, const char *const *names, int count) {
    for (int i = 0; i < count; i++) {
        if (cc_text_equal(names[i], name))
            return true;
    }
    return false;
}

CC_YIELDS static int read_sets(struct kc_app *app, struct cc_object_list *ret, struct cc_err *err) {
    const struct kc_arguments *arguments = &app->arguments;
    int rc = 0;

    if (arguments->name_count == 0)
        return kc_list(app, &cc_cocoonset_resource, arguments->selector, ret, err);
    ret->items = cc_xmalloc((size_t)arguments->name_count * sizeof(*ret->items));
    for (int i = 0; i < arguments->name_count && rc == 0; i++) {
        if (is_among(arguments->names[i], arguments->names, i))
            continue;
        rc = kc_get(app, &cc_cocoonset_resource, arguments->names[i], &ret->items[ret->count], err);
        ret->count += rc == 0;
    }
    return rc;
}

CC_YIELDS static int show_once(struct screen *screen, struct cc_err *err) {
    struct kc_app *app = screen->app;
    struct reading reading cc_cleanup(reading_done) = {0};
    int rc = read_sets(app, &reading.lists[SETS], err);

    if (rc == 0)
        rc = kc_list(app, &cc_pod_resource, pod_selector(app), &reading.lists[PODS], err);
    if (rc == 0)
        rc = kc_list(app, &cc_cocoonhibernation_resource, NULL, &reading.lists[HIBERNATIONS], err);
    if (rc == 0)
        show(screen, &reading);
    return rc;
}

/* --- watching ----------------------------------------------------------------------------------------------------- */

CC_NO_YIELD static void on_change(void *ctx, const struct cc_object *before, const struct cc_object *after,
                                  bool initial) {
    (void)before;
    (void)after;
    (void)initial;
    cc_event_set((struct cc_event *)ctx);
}

static bool is_named(void *ctx, const struct cc_object *set) {
    const struct kc_arguments *arguments = (const struct kc_arguments *)ctx;

    return arguments->name_count == 0 || is_among(set->meta.name, arguments->names, arguments->name_count);
}

CC_YIELDS static int show_changes(struct screen *screen, struct cc_cache *const caches[KINDS], struct cc_event *changed,
                                  struct cc_err *err) {
    int rc = 0;

    for (int kind = 0; kind < KINDS && rc == 0; kind++)
        rc = cc_cache_wait_synced(caches[kind], err);
    while (rc == 0) {
        struct reading reading = {0};
        cc_event_clear(changed);
        for (int kind = 0; kind < KINDS; kind++)
            cc_cache_list(caches[kind], &reading.lists[kind]);
        show(screen, &reading);
        reading_done(&reading);
        /* SIGPIPE is ignored, so this is how `status -w | head` ends. */
        if (ferror(screen->app->out))
            return cc_err_set(err, CC_IO, "cannot write to standard output");
        rc = cc_event_wait(changed, err);
        if (rc == 0)
            rc = cc_sleep_ms(WATCH_PAUSE_MS, err);
    }
    return rc;
}

/* Until it is interrupted or, as in kubectl, until --request-timeout has passed. */
CC_YIELDS static int watch(struct screen *screen, struct cc_err *err) {
    struct kc_app *app = screen->app;
    const struct cc_cache_options options[KINDS] = {
        [SETS] = {.kube = &app->kube,
                  .selection = {&cc_cocoonset_resource, app->namespace, app->arguments.selector, NULL},
                  .keep = is_named,
                  .keep_ctx = &app->arguments},
        [PODS] = {.kube = &app->kube, .selection = {&cc_pod_resource, app->namespace, pod_selector(app), NULL}},
        [HIBERNATIONS] = {.kube = &app->kube,
                          .selection = {&cc_cocoonhibernation_resource, app->namespace, NULL, NULL}},
    };
    struct cc_cache *caches[KINDS];
    struct cc_event changed = {0};

    CC_DEADLINE_MS(app->arguments.request_timeout_ms > 0 ? app->arguments.request_timeout_ms : KC_TIMEOUT_MAX_MS);
    for (int kind = 0; kind < KINDS; kind++) {
        caches[kind] = cc_cache_new(app->loop, &options[kind]);
        cc_cache_add_handler(caches[kind], on_change, &changed);
        cc_cache_start(caches[kind]);
    }
    int rc = show_changes(screen, caches, &changed, err);
    for (int kind = 0; kind < KINDS; kind++)
        cc_cache_free(caches[kind]);
    return rc == CC_TIMEOUT ? 0 : rc;
}

int kc_status(struct kc_app *app, struct cc_err *err) {
    struct screen screen = {
        .app = app,
        .table = {.wide = app->arguments.output == KC_OUTPUT_WIDE, .no_headers = app->arguments.no_headers},
    };
    /* Also before a watch: the caches would retry a misspelt name or a missing permission forever. */
    int rc = show_once(&screen, err);

    if (rc == 0 && app->arguments.watch)
        rc = watch(&screen, err);
    json_decref(screen.shown);
    return rc;
}
