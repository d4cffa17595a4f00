#include "base/date_time.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

#define FRACTION_DIGITS_MAX 9

bool cc_date_time_parse(const char *text, struct cc_wall *ret) {
    if (!text || strlen(text) <= CC_DATE_TIME_CLOCK_BYTES)
        return false;
    const char *rest = text + CC_DATE_TIME_CLOCK_BYTES;
    bool has_fraction = *rest == '.' || *rest == ',';
    const char *fraction = has_fraction ? rest + 1 : rest;
    size_t digits = has_fraction ? strspn(fraction, "0123456789") : 0;
    char *plain cc_cleanup(cc_free_p) =
        cc_xasprintf("%.*s%s%.*s%s", CC_DATE_TIME_CLOCK_BYTES, text, has_fraction ? "." : "",
                     digits < FRACTION_DIGITS_MAX ? (int)digits : FRACTION_DIGITS_MAX, fraction, fraction + digits);

    /* Both are leap years, and both saturate. */
    if (cc_text_starts_with(plain, "0000"))
        plain[3] = '4';
    if (!cc_rfc3339_parse(plain, ret))
        return false;
    if (!cc_wall_is_set(*ret))
        ret->ns = 1;
    return true;
}
