/* The successor of a pod that must leave a VM host (fleet/relocation.h). Pure. */
#ifndef OP_FLEET_SUCCESSOR_H
#define OP_FLEET_SUCCESSOR_H

#include "meta/node_fit.h"

/* Estimates whether a pod of the ReplicaSet could run on fit->node in place of `source`, the Node of its present pod.
 * An image may be for one architecture only, so the two must have the same. */
bool op_successor_fits(const json_t *replica_set, const struct cc_node *source, const struct cc_fit *fit);
/* A new pod from the ReplicaSet's template that only the named Node can take. It lacks the template's hash, so the
 * ReplicaSet does not count it yet. `pod` owns it, so the garbage collector removes it if that pod goes first. */
json_t *op_successor_new(const json_t *replica_set, const json_t *pod, const char *node_name);
/* Whether `successor` was made for `pod`, and has not been adopted. */
bool op_successor_is_for(const json_t *successor, const json_t *pod);
bool op_successor_is_unschedulable(const json_t *successor);
/* A new merge patch that makes `pod` the first which its ReplicaSet deletes when it has too many. */
json_t *op_successor_retirement(const json_t *pod);
/* A new merge patch that makes the ReplicaSet adopt the successor, unless that has changed meanwhile. */
json_t *op_successor_adoption(const json_t *replica_set, const json_t *successor);

/* Whether the ReplicaSet's selector covers the pod, which it may not have adopted yet. */
bool op_replica_is_of(const json_t *pod, const json_t *replica_set);
bool op_replica_is_ready(const json_t *pod);

#endif
