/* $(NAME) in the value of a variable, by the rules for a container. Pure. */
#ifndef VK_PROVIDER_OPS_ENV_EXPAND_H
#define VK_PROVIDER_OPS_ENV_EXPAND_H

#include "base/buf.h"
#include "base/strmap.h"

/* Appends the text with $$ as $, and with each reference to a defined variable as its value, which is not scanned
 * again. True if there is such a reference. The buffer's limit bounds the result; the caller checks it. */
bool vk_env_expand(const char *text, const struct cc_strmap *variables, struct cc_buf *into);

#endif
