/* What a pod takes from its Node's allocatable resources, counted as the scheduler does. Pure.
 *
 * An amount is in millicores for "cpu" and in whole units, such as bytes, for any other resource. It is never negative,
 * and stops at INT64_MAX. */
#ifndef CC_API_POD_REQUESTS_H
#define CC_API_POD_REQUESTS_H

#include <jansson.h>
#include <stdint.h>

/* 0 for a quantity that is NULL, malformed or negative. */
int64_t cc_amount_of(const char *resource, const char *quantity);
int64_t cc_amount_add(int64_t a, int64_t b);
/* Includes init containers, sidecars, pod-level resources, the overhead and a resize in progress. A pod takes 1 of
 * "pods". One that has succeeded or failed takes nothing. */
int64_t cc_pod_request(const json_t *pod, const char *resource);

#endif
