/* Namespaces, of which the daemons read only the metadata. They need the rights list and watch, but not get. */
#ifndef CC_API_NAMESPACE_H
#define CC_API_NAMESPACE_H

#include "kube/client.h"
#include "kube/object.h"

/* Decodes to a plain cc_object. */
extern const struct cc_kube_resource cc_namespace_resource;

/* Reads the Namespace's metadata from the API server. The strings of *ret are in the arena, and its uid is "" if there
 * is no such namespace. */
CC_YIELDS CC_MUST_USE int cc_namespace_read(const struct cc_kube *kube, const char *name, struct cc_arena *arena,
                                            struct cc_object_meta *ret, struct cc_err *err);

#endif
