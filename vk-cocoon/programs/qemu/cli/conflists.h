/* The networks of a host: CNI configuration lists. */
#ifndef CQ_CLI_CONFLISTS_H
#define CQ_CLI_CONFLISTS_H

#include <jansson.h>

/* A new object that maps each name to its first plugin, in the order of the file names. NULL without the directory. */
json_t *conflists_load(const char *directory);
/* The name, borrowed from `all`; the first one when name is empty. Dies when there is no such network. */
const char *conflists_resolve(json_t *all, const char *name);

#endif
