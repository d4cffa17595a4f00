/* The records of images. kind: their kind in the store. */
#ifndef CQ_CLI_IMAGE_H
#define CQ_CLI_IMAGE_H

#include <jansson.h>
#include <stdint.h>

#include "cli/arguments.h"

verb_fn image_inspect;
int image_inspect_in(const char *kind, struct arguments *arguments);
/* New reference; dies when there is none. */
json_t *image_resolve(const char *kind, const char *reference);
/* Replaces the record of that name. size: bytes. */
void store_image(const char *kind, const char *name, const char *type, const char *digest, int64_t size);
int image_remove(struct arguments *arguments);

#endif
