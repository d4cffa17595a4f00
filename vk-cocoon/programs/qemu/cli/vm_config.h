/* The configuration of `vm run` and `vm clone`, with the limits and the messages of the cocoon CLI. */
#ifndef CQ_CLI_VM_CONFIG_H
#define CQ_CLI_VM_CONFIG_H

#include <jansson.h>

#include "cli/arguments.h"
#include "host/files.h"

/* A new object, from the flags that run and clone have in common. */
json_t *config_take(struct arguments *arguments);
void config_take_sizes(json_t *config, struct arguments *arguments);
/* A switch that is off is left out. */
void take_switch(json_t *config, const char *key, struct arguments *arguments, const char *flag);
void config_validate(const json_t *config);
/* Dies unless the host has the image. */
void config_set_image(json_t *config, const char *reference);
/* Reads the last arguments of a clone: a snapshot, or --from-dir. Returns a new reference to its record. */
json_t *clone_source(struct arguments *arguments, char ret_files[PATH_BYTES]);

#endif
