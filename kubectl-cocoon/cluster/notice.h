/* Tells the user what a command waits for, once the wait is long. */
#ifndef KC_CLUSTER_NOTICE_H
#define KC_CLUSTER_NOTICE_H

#include <stdio.h>

#include "aio/loop.h"

#define KC_NOTICE_MS 5000

/* Private fields. It lives on the stack of the fiber that waits. */
struct kc_notice {
    struct cc_timer timer;
    FILE *out;
    char text[300];
};
/* Prints "waiting for ..." after KC_NOTICE_MS, unless kc_notice_end comes first. The text is cut to fit. */
void kc_notice_begin(struct kc_notice *notice, FILE *out, const char *format, ...) CC_PRINTF(3, 4);
/* Zeroed storage is fine. */
void kc_notice_end(struct kc_notice *notice);

#endif
