#include "provider/ops/env_expand.h"

#include <string.h>

#include "base/alloc.h"

bool vk_env_expand(const char *text, const struct cc_strmap *variables, struct cc_buf *into) {
    const char *last_close = strrchr(text, ')');
    bool has_reference = false;

    while (*text && cc_buf_check(into, "value", NULL) == 0) {
        if (text[0] != '$' || text[1] != '(' || !last_close || text > last_close) {
            cc_buf_putc(into, *text);
            text += text[0] == '$' && text[1] == '$' ? 2 : 1;
            continue;
        }
        size_t length = strcspn(text, ")") + 1;
        char *name cc_cleanup(cc_free_p) = cc_xstrndup(text + strlen("$("), length - strlen("$()"));
        const char *value = cc_strmap_get(variables, name);

        cc_buf_append(into, value ? value : text, value ? strlen(value) : length);
        has_reference |= value != NULL;
        text += length;
    }
    return has_reference;
}
