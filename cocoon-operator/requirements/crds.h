/* The CRDs that this operator was built with, compared with those of the API server. */
#ifndef OP_REQUIREMENTS_CRDS_H
#define OP_REQUIREMENTS_CRDS_H

#include "kube/client.h"

#define OP_CRD_COUNT 5

/* *ret is a new reference to the built-in CRD; index is below OP_CRD_COUNT. */
CC_MUST_USE int op_crd_built_in(size_t index, json_t **ret, struct cc_err *err);
/* UNSUPPORTED, with the remedy, if a CRD is missing or lacks a field or subresource, because the API server would drop
 * such a field from every write. Other differences are accepted, so the CRDs of a later release pass. */
CC_YIELDS CC_MUST_USE int op_require_crds(const struct cc_kube *kube, struct cc_err *err);

#endif
