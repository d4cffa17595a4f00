/* Compresses and writes the result. */
#ifndef CI_OUTPUT_H
#define CI_OUTPUT_H

#include <stddef.h>
#include <stdint.h>

#include "base/error.h"

struct ci_output;
/* Borrows the descriptor. */
struct ci_output *ci_output_new(int fd);
void ci_output_free(struct ci_output *output);
CC_DEFINE_CLEANUP(struct ci_output, ci_output_free)

/* These fail with IO. */
CC_MUST_USE int ci_output_write(struct ci_output *output, const void *bytes, size_t count, struct cc_err *err);
CC_MUST_USE int ci_output_zeros(struct ci_output *output, int64_t count, struct cc_err *err);
/* Adds zeros up to the next multiple of `bytes`, counted before compression. */
CC_MUST_USE int ci_output_align(struct ci_output *output, int64_t bytes, struct cc_err *err);
/* Ends the frame. */
CC_MUST_USE int ci_output_finish(struct ci_output *output, struct cc_err *err);

#endif
