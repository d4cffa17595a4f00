#include "setup/clock.h"

#include <stdio.h>
#include <string.h>

#include "system/io.h"
#include "system/text.h"

#define SECONDS_MAX UINT32_MAX
#define FRACTION_DIGITS 9

bool cg_clock_parse(char *text, struct timespec *ret) {
    char digits[FRACTION_DIGITS + 1] = "000000000";
    uint64_t seconds, nanoseconds;

    if (!cg_parse_number(cg_field(&text, "."), SECONDS_MAX, &seconds))
        return false;
    if (text)
        memcpy(digits, text, strnlen(text, FRACTION_DIGITS));
    if (!cg_parse_number(digits, UINT32_MAX, &nanoseconds))
        return false;
    *ret = (struct timespec){(time_t)seconds, (long)nanoseconds};
    return true;
}

bool cg_clock_advance(const struct timespec *wanted) {
    struct timespec now;

    clock_gettime(CLOCK_REALTIME, &now);
    return now.tv_sec > wanted->tv_sec || (now.tv_sec == wanted->tv_sec && now.tv_nsec >= wanted->tv_nsec) ||
           clock_settime(CLOCK_REALTIME, wanted) == 0 || cg_fail("set the clock");
}

int cg_clock(const struct cg_guest *guest, size_t count, char **words) {
    struct timespec wanted;

    (void)guest;
    if (count != 1 || !cg_clock_parse(words[0], &wanted)) {
        fputs("cocoon-guest: usage: clock SECONDS[.FRACTION]\n", stderr);
        return CG_EXIT_USAGE;
    }
    return !cg_clock_advance(&wanted);
}
