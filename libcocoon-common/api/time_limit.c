#include "api/time_limit.h"

#include "api/decode_internal.h"
#include "base/json.h"

int64_t cc_time_limit_duration(const json_t *holder) {
    int64_t seconds = cc_json_int(holder, CC_FIELD_DURATION, 0);

    if (seconds < 0)
        return 0;
    return seconds < CC_DURATION_SECONDS_MAX ? seconds : CC_DURATION_SECONDS_MAX;
}

struct cc_wall cc_time_limit_in_force(const json_t *status, struct cc_wall written) {
    const json_t *entries = cc_json_member(status, CC_FIELD_POSTPONED);
    struct cc_wall end = written;

    for (size_t i = 0; cc_wall_is_set(written) && i < json_array_size(entries); i++) {
        struct cc_wall from = cc_api_time(json_array_get(entries, i), "from");
        struct cc_wall to = cc_api_time(json_array_get(entries, i), "to");

        if (from.ns / CC_NS_PER_S == written.ns / CC_NS_PER_S && to.ns > end.ns)
            end = to;
    }
    return end;
}

json_t *cc_time_limits_restart(const struct cc_time_limit *limits, size_t count, struct cc_wall start) {
    json_t *entries cc_cleanup(cc_json_decref_p) = json_array();
    char from[CC_RFC3339_BYTES], to[CC_RFC3339_BYTES];

    for (size_t i = 0; i < count; i++) {
        struct cc_wall end = {(start.ns / CC_NS_PER_S + limits[i].duration_s) * CC_NS_PER_S};

        if (cc_wall_is_set(limits[i].end) && limits[i].duration_s > 0 && end.ns > limits[i].end.ns)
            cc_json_append_new(entries, json_pack("{s:s, s:s}", "from", cc_rfc3339_seconds(limits[i].end, from), "to",
                                                  cc_rfc3339_seconds(end, to)));
    }
    return json_array_size(entries) > 0 ? json_pack("{s:O}", CC_FIELD_POSTPONED, entries) : NULL;
}
