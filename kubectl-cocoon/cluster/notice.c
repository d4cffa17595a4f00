#include "cluster/notice.h"

#include <stdarg.h>

#include "aio/fiber.h"
#include "view/output.h"

static void show(struct cc_timer *timer) {
    const struct kc_notice *notice = cc_container_of(timer, struct kc_notice, timer);

    fputs("waiting for ", notice->out);
    kc_print_inline(notice->out, notice->text);
    fputc('\n', notice->out);
    fflush(notice->out);
}

void kc_notice_begin(struct kc_notice *notice, FILE *out, const char *format, ...) {
    va_list arguments;

    *notice = (struct kc_notice){.timer.fire = show, .out = out};
    va_start(arguments, format);
    vsnprintf(notice->text, sizeof notice->text, format, arguments);
    va_end(arguments);
    cc_timer_start(cc_loop_current(), &notice->timer, cc_mono_add_ms(cc_now_mono(), KC_NOTICE_MS));
}

void kc_notice_end(struct kc_notice *notice) {
    cc_timer_stop(cc_loop_current(), &notice->timer);
}
