/* Printing documents, and strings that come from the cluster. */
#ifndef KC_VIEW_OUTPUT_H
#define KC_VIEW_OUTPUT_H

#include <jansson.h>
#include <stdio.h>

#include "args/arguments.h"
#include "base/arena.h"
#include "base/error.h"

/* True for -o json and -o yaml. */
bool kc_output_is_document(enum kc_output output);
/* As YAML for KC_OUTPUT_YAML, else as indented JSON. The value is borrowed. */
void kc_print_document(FILE *out, enum kc_output output, const json_t *value);
/* Control characters become spaces, so that a message stays on its line and cannot steer the terminal. */
void kc_print_inline(FILE *out, const char *text);
/* cells: row after row, of which the first has the titles. Columns are as wide as their longest cell, in bytes. */
void kc_print_table(FILE *out, const char *const *cells, size_t rows, size_t columns, bool omits_titles);
/* "1.0Mi", "12Gi"; "-" for a negative size. In the arena. */
const char *kc_size_text(int64_t bytes, struct cc_arena *arena);
/* "Error from server (NotFound): cocoonsets... \"x\" not found", as kubectl says it. In the arena. Errors quote
 * statuses and guests, so control characters other than line breaks become spaces. */
const char *kc_error_text(const struct cc_err *err, struct cc_arena *arena);

#endif
