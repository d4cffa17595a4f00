/* Two times, one a line: what was read is written so that it reads as the same time, and texts order as times do.
 * Each line is also read as a duration. */
#include <inttypes.h>
#include <stdckdint.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/text.h"
#include "base/date_time.h"
#include "base/time.h"
#include "fuzz/fuzz.h"

static bool check(const char *text, struct cc_wall *ret) {
    static const char *(*const formats[])(struct cc_wall time, char buffer[CC_RFC3339_BYTES]) = {
        cc_rfc3339_seconds, cc_rfc3339_micros, cc_rfc3339_nanos};
    static const int64_t steps[] = {CC_NS_PER_S, 1000, 1};
    const struct cc_wall untouched = {42};
    *ret = untouched;
    struct cc_wall lenient = {0}, strict;
    bool is_time = cc_date_time_parse(text, &lenient);

    fuzz_require(is_time == cc_wall_is_set(lenient));
    fuzz_require(!cc_rfc3339_parse(text, &strict) || lenient.ns == (strict.ns ? strict.ns : 1));
    if (!cc_rfc3339_parse(text, ret)) {
        fuzz_require(ret->ns == untouched.ns);
        return false;
    }
    for (size_t i = 0; i < CC_ARRAY_LENGTH(formats); i++) {
        char buffer[CC_RFC3339_BYTES];
        struct cc_wall again;
        fuzz_require(formats[i](*ret, buffer) == buffer && strlen(buffer) < sizeof buffer);
        fuzz_require(cc_rfc3339_parse(buffer, &again));
        /* Rounded down to the unit of the form. */
        int64_t rest = (ret->ns % steps[i] + steps[i]) % steps[i], rounded;
        fuzz_require(again.ns == (ckd_sub(&rounded, ret->ns, rest) ? INT64_MIN : rounded));
    }
    return true;
}

/* -1 when it is none. */
static int64_t duration_of(const char *text) {
    int64_t seconds = -1;
    if (!cc_duration_parse(text, &seconds)) {
        fuzz_require(seconds == -1);
        return -1;
    }
    fuzz_require(seconds >= 0 && seconds <= CC_DURATION_SECONDS_MAX && text[strspn(text, "0123456789hms")] == '\0');
    char *written cc_cleanup(cc_free_p) =
        cc_xasprintf("%" PRId64 "h%" PRId64 "m%" PRId64 "s", seconds / 3600, seconds / 60 % 60, seconds % 60);
    int64_t again = -1;
    fuzz_require(cc_duration_parse(written, &again) && again == seconds);
    return seconds;
}

static void check_durations(const char *first, const char *second) {
    char *joined cc_cleanup(cc_free_p) = cc_xasprintf("%s%s", first, second);
    int64_t a = duration_of(first), b = duration_of(second);
    if (a >= 0 && b >= 0)
        fuzz_require(duration_of(joined) == (a + b <= CC_DURATION_SECONDS_MAX ? a + b : -1));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *first cc_cleanup(cc_free_p) = fuzz_line(&input);
    char *second cc_cleanup(cc_free_p) = fuzz_line(&input);
    struct cc_wall a, b;
    check_durations(first, second);
    if (!check(first, &a) || !check(second, &b))
        return 0;
    char text_a[CC_RFC3339_BYTES], text_b[CC_RFC3339_BYTES];
    cc_rfc3339_micros(a, text_a);
    cc_rfc3339_micros(b, text_b);
    if (a.ns <= b.ns)
        fuzz_require(strcmp(text_a, text_b) <= 0);
    return 0;
}
