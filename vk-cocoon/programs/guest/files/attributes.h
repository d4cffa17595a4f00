/* A file's extended attributes, as the pax records of a tar archive. */
#ifndef CG_FILES_ATTRIBUTES_H
#define CG_FILES_ATTRIBUTES_H

#include "system/buffer.h"

/* Appends them in the order of their names, so that equal attributes give equal bytes. A name with "=" cannot be a
 * record, and is left out. The kernel bounds the result. It changes the working directory. A failure sets errno. */
bool cg_attributes_read(int parent, const char *name, struct cg_buffer *into);
/* Appends the record of one attribute. */
void cg_attribute_format(const char *name, const char *value, size_t bytes, struct cg_buffer *into);

#endif
