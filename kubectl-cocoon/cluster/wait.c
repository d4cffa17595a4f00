#include "cluster/wait.h"

#include <string.h>
#include <sys/param.h>

#include "aio/fiber.h"
#include "base/text.h"
#include "meta/keys.h"
#include "meta/vm_spec.h"
#include "view/output.h"

#define LOST_BEFORE_NOTICE 3
#define FIRST_POLL_MS 10
#define POLL_SHARE 12
#define SLOW_MS 2000

/* A terminal shows one line that changes; elsewhere each change is a line. */
static void tell(struct kc_app *app, const struct kc_progress *progress, char last[sizeof progress->text],
                 int64_t seconds) {
    if (app->is_terminal) {
        fputs("\r\033[K", app->progress);
        kc_print_inline(app->progress, progress->text);
        fprintf(app->progress, " (%llds)", (long long)seconds);
    } else if (strcmp(last, progress->text) != 0) {
        kc_print_inline(app->progress, progress->text);
        fputc('\n', app->progress);
    }
    fflush(app->progress);
    memcpy(last, progress->text, sizeof progress->text);
}

void kc_progress_add_transfer(struct kc_progress *progress, const struct cc_pod *pod) {
    const char *message = cc_pod_annotation(pod, CC_KEY_LIFECYCLE_MESSAGE);
    size_t used = strlen(progress->text);

    if (!cc_text_starts_with(message, CC_MESSAGE_PROGRESS))
        return;
    snprintf(progress->text + used, sizeof progress->text - used, "; %s: %s", pod->base.meta.name,
             message + strlen(CC_MESSAGE_PROGRESS));
    if (cc_text_equal(cc_pod_annotation(pod, CC_KEY_LIFECYCLE_STATE), CC_STATE_CREATING))
        progress->download = cc_text_hash(message, progress->download) | 1;
}

struct download {
    uint64_t report;
    struct cc_mono reported_at; /* first */
};

static void note_download(struct kc_app *app, struct download *last, uint64_t report) {
    if (report == 0 || app->arguments.has_timeout)
        return;
    if (report != last->report)
        *last = (struct download){report, cc_now_mono()};
    if (cc_mono_diff_ms(cc_now_mono(), last->reported_at) < KC_WAIT_STAGE_MS)
        app->downloading_at = cc_now_mono();
}

static int64_t time_left_ms(const struct kc_app *app, struct cc_mono start) {
    struct cc_mono since = cc_mono_is_before(start, app->downloading_at) ? app->downloading_at : start;

    return app->arguments.timeout_ms - cc_mono_diff_ms(cc_now_mono(), since);
}

/* Failed probes are counted, so they always get the longest interval. */
static int64_t interval_ms(int64_t waited_ms, bool has_failed) {
    return has_failed ? KC_WAIT_POLL_MS : MIN(MAX(waited_ms / POLL_SHARE, FIRST_POLL_MS), KC_WAIT_POLL_MS);
}

static bool is_final(int rc) {
    return rc == CC_NOT_FOUND || rc == CC_DENIED || rc == CC_INVALID || rc == CC_CANCELED;
}

CC_YIELDS static int poll_until_done(struct kc_app *app, struct cc_mono start, kc_probe_fn probe, void *ctx,
                                     struct cc_err *err) {
    struct kc_progress progress = {.text = ""};
    char last[sizeof progress.text] = "";
    const struct cc_mono began = cc_now_mono();
    struct download download = {0};
    int lost = 0;

    for (;;) {
        struct cc_err failure = {0};
        progress.is_slow = cc_mono_diff_ms(cc_now_mono(), began) >= SLOW_MS;
        progress.download = 0;
        int rc = probe(ctx, &progress, &failure);

        lost = rc == 0 ? 0 : lost + 1;
        if (rc != 0 && (is_final(rc) || lost > KC_WAIT_LOST_MAX)) {
            *err = failure;
            return rc;
        }
        if (lost == LOST_BEFORE_NOTICE)
            fprintf(app->progress, "%sstill waiting, but the last reads have failed: %s\n",
                    app->is_terminal ? "\n" : "", failure.msg);
        if (rc == 0)
            tell(app, &progress, last, cc_mono_diff_ms(cc_now_mono(), start) / 1000);
        if (rc == 0 && progress.is_done)
            return 0;
        note_download(app, &download, progress.download);
        int64_t left_ms = time_left_ms(app, start);
        int64_t poll_ms = interval_ms(cc_mono_diff_ms(cc_now_mono(), began), rc != 0);

        rc = cc_sleep_ms(MIN(left_ms, poll_ms), err);
        if (rc != 0)
            return rc;
        if (left_ms <= poll_ms) {
            app->wait_timed_out = true;
            return cc_err_set(err, CC_TIMEOUT, "timed out waiting for the condition: %s",
                              cc_text_or(last, failure.msg));
        }
    }
}

int kc_wait(struct kc_app *app, struct cc_mono start, kc_probe_fn probe, void *ctx, struct cc_err *err) {
    int rc = poll_until_done(app, start, probe, ctx, err);

    if (app->is_terminal)
        fputc('\n', app->progress);
    return rc;
}
