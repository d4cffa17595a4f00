#include "provider/monitor/heritage.h"

#include "base/json.h"
#include "base/text.h"

json_t *vk_heritage_encode(const struct vk_heritage *heritage) {
    json_t *value = json_object();

    cc_json_set_int(value, "covered", heritage->covered.ns);
    cc_json_set_bool(value, "hadState", heritage->had_state);
    cc_json_set_text_nonempty(value, "repository", heritage->repository);
    cc_json_set_text_nonempty(value, "manifest", heritage->manifest);
    cc_json_set_int(value, "saved", heritage->saved.ns);
    return value;
}

struct vk_heritage vk_heritage_of(const json_t *value) {
    return (struct vk_heritage){.covered = {cc_json_int(value, "covered", 0)},
                                .had_state = cc_json_bool(value, "hadState"),
                                .repository = cc_text_or(cc_json_text(value, "repository"), ""),
                                .manifest = cc_text_or(cc_json_text(value, "manifest"), ""),
                                .saved = {cc_json_int(value, "saved", 0)}};
}
