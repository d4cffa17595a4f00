/* For callers that decide on which field the API server has refused. */
#ifndef CC_KUBE_REFUSED_FIELDS_H
#define CC_KUBE_REFUSED_FIELDS_H

#include "kube/client.h"

/* cc_kube_create. *refusal must be NULL. If the server responds with a Status, it is a new reference to the last one,
 * which the caller releases in any case. */
CC_YIELDS CC_MUST_USE int cc_kube_create_with_refusal(const struct cc_kube *kube, const struct cc_kube_ref *ref,
                                                      const json_t *object, json_t **ret, json_t **refusal,
                                                      struct cc_err *err);
/* Whether a cause of that Status, which may be NULL, has this field. The causes of admission policies have none. */
bool cc_kube_refusal_names(const json_t *refusal, const char *field);

#endif
