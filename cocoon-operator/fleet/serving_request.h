/* What a PKCS #10 request for a kubelet's serving certificate asks for. Pure. */
#ifndef OP_FLEET_SERVING_REQUEST_H
#define OP_FLEET_SERVING_REQUEST_H

#include "base/error.h"
#include "base/strmap.h"

#define OP_SERVING_REQUEST_BYTES_MAX 16384

/* 0 if the PEM text is one request that is signed with its key, has the subject of that Node, and has no extension but
 * alternative names, each of which is the Node's name, 127.0.0.1 or one of the addresses. Else DENIED says why. */
CC_MUST_USE int op_serving_request_check(const char *pem, size_t bytes, const char *node_name,
                                         const struct cc_strlist *addresses, struct cc_err *err);

#endif
