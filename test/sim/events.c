#include "events.h"

#include "base/json.h"

bool story_has_event(const struct sim_world *world, const char *reason) {
    json_t *list cc_cleanup(cc_json_decref_p) = NULL;

    fake_kube_request(world->api, "GET", "/api/v1/namespaces/" SIM_NAMESPACE "/events", NULL, NULL, &list);
    return sim_find_by(cc_json_member(list, "items"), "reason", reason) != NULL;
}
