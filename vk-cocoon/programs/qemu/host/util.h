/* Helpers of a short-lived program: every function of cocoon-qemu blocks, and one that fails without a way to report it
 * calls die(). */
#ifndef CQ_HOST_UTIL_H
#define CQ_HOST_UTIL_H

#include <jansson.h>
#include <stdbool.h>
#include <stddef.h>

#include "base/attributes.h"

/* Prints "Error: <text>" on stderr and exits with that status. */
CC_NORETURN void die_with(int status, const char *format, ...) CC_PRINTF(2, 3);
#define die(...) die_with(1, __VA_ARGS__)
/* The fallback also replaces an empty value. */
const char *env_or(const char *name, const char *fallback);
/* pattern: an extended regular expression. */
bool matches(const char *pattern, const char *text);
void random_bytes(void *ret, size_t count);
/* 26 characters A-Z2-7; caller frees. */
char *new_id(void);
bool is_id(const char *text);
/* RFC 3339 with nanoseconds; caller frees. */
char *now_text(void);
void pause_ms(int ms);
/* Prints indented JSON and a line end. */
void print_json(const json_t *value);

#endif
