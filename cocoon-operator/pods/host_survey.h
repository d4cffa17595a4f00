/* The virtual Nodes and what their guests request, from the operator's caches. Nothing here yields. */
#ifndef OP_PODS_HOST_SURVEY_H
#define OP_PODS_HOST_SURVEY_H

#include "kube/watch_cache.h"
#include "meta/node_fit.h"

struct op_host_survey {
    struct cc_object_list nodes;
    struct cc_fit *fits; /* one for each of the nodes */
    json_t *indexes;     /* by the Node's name */
};
/* All Nodes begin without guests. A NULL cache has no Nodes. */
void op_host_survey_init(struct op_host_survey *survey, const struct cc_cache *virtual_nodes);
void op_host_survey_done(struct op_host_survey *survey);
/* Does nothing for a name that is NULL or not among the Nodes. */
void op_host_survey_add_guest(struct op_host_survey *survey, const char *node_name, const struct cc_pod *pod);

#endif
