/* YAML to JSON values, for kubeconfig files: JSON-compatible schema, aliases and merge keys expanded, bounded. */
#ifndef CC_BASE_YAML_H
#define CC_BASE_YAML_H

#include <jansson.h>

#include "base/attributes.h"
#include "base/error.h"

#define CC_YAML_BYTES_MAX (4 * 1024 * 1024) /* of the input, and again of what aliases add */

/* First document only. Plain scalars resolve as in YAML 1.2 core (null, bool, int, float, else string); quoted ones are
 * strings. PROTOCOL with the line on malformed input; LIMIT beyond CC_YAML_BYTES_MAX or CC_JSON_DEPTH_MAX. */
CC_MUST_USE int cc_yaml_parse(const char *bytes, size_t count, json_t **ret, struct cc_err *err);
/* The same, and the plain value of a key in boolean_keys (ends with NULL) may be a boolean of YAML 1.1: y, yes, on, n,
 * no, off. Elsewhere these stay strings, so that a name can be `no`. */
CC_MUST_USE int cc_yaml_parse_with_booleans(const char *bytes, size_t count, const char *const *boolean_keys,
                                            json_t **ret, struct cc_err *err);

#endif
