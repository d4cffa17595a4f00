#include "pods/host_survey.h"

#include <stdlib.h>

#include "base/alloc.h"
#include "base/json.h"

void op_host_survey_init(struct op_host_survey *survey, const struct cc_cache *virtual_nodes) {
    *survey = (struct op_host_survey){.indexes = json_object()};
    if (virtual_nodes)
        cc_cache_list(virtual_nodes, &survey->nodes);
    survey->fits = cc_xcalloc(survey->nodes.count + 1, sizeof(*survey->fits));
    for (size_t i = 0; i < survey->nodes.count; i++) {
        cc_fit_init(&survey->fits[i], cc_node_of(survey->nodes.items[i]));
        cc_json_set_int(survey->indexes, survey->nodes.items[i]->meta.name, (int64_t)i);
    }
}

void op_host_survey_done(struct op_host_survey *survey) {
    cc_object_list_done(&survey->nodes);
    free(survey->fits);
    json_decref(survey->indexes);
}

void op_host_survey_add_guest(struct op_host_survey *survey, const char *node_name, const struct cc_pod *pod) {
    int64_t index = node_name ? cc_json_int(survey->indexes, node_name, -1) : -1;

    if (index >= 0)
        cc_fit_add_cached_guest(&survey->fits[index], pod);
}
