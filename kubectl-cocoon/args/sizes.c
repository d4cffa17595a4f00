#include "args/sizes.h"

#include <ctype.h>
#include <string.h>

#include "base/quantity.h"
#include "base/text.h"

static bool is_size(const char *text) {
    struct cc_quantity quantity;

    return cc_quantity_parse(text, &quantity, NULL) == 0 && cc_quantity_units(&quantity) >= KC_SIZE_BYTES_MIN;
}

const char *kc_size_quantity(const char *text, struct cc_arena *arena) {
    if (!text || strlen(text) >= CC_QUANTITY_TEXT_BYTES)
        return NULL;
    int length = (int)strspn(text, "+.0123456789");
    const char *unit = text + length + strspn(text + length, " ");
    const char *quantity = cc_arena_printf(arena, "%.*s%s", length, text, cc_text_equal_fold(unit, "b") ? "" : unit);

    if (is_size(quantity))
        return quantity;
    /* A unit of one letter is decimal wherever Kubernetes has it, also in a size that is too small. */
    if (length == 0 || !*unit || !strchr(unit[1] ? "KMGTPEkmgtpe" : "Kmgtpe", *unit))
        return NULL;
    if (unit[1] && !cc_text_equal_fold(unit + 1, "i") && !cc_text_equal_fold(unit + 1, "b") &&
        !cc_text_equal_fold(unit + 1, "ib"))
        return NULL;
    quantity = cc_arena_printf(arena, "%.*s%ci", length, text, toupper((unsigned char)*unit));
    return is_size(quantity) ? quantity : NULL;
}
