/* The text of `kubectl cocoon --help`. */
#ifndef KC_ARGS_USAGE_H
#define KC_ARGS_USAGE_H

/* Static; ends with a newline. */
const char *kc_usage(void);

#endif
