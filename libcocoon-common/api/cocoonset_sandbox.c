/* The fields of a CocoonSet for idleness, expiry, forks and its Service. */
#include "api/cocoonset_internal.h"
#include "api/decode_internal.h"
#include "api/time_limit.h"
#include "base/date_time.h"
#include "base/json.h"
#include "base/quantity.h"
#include "base/text.h"

#define SUSPEND_AFTER_MIN_S 10
#define CPU_THRESHOLD "50m"
#define NETWORK_THRESHOLD "1Ki"
#define PORT_MAX 65535

/* A malformed one reads as zero, by which any use counts. */
static struct cc_quantity threshold_of(const json_t *idle, const char *key, const char *fallback,
                                       struct cc_arena *arena) {
    const json_t *value = cc_json_member(idle, key);
    const char *text = json_is_integer(value) ? cc_arena_printf(arena, "%lld", (long long)json_integer_value(value))
                       : value                ? json_string_value(value)
                                              : fallback;
    struct cc_quantity quantity = {0};

    return cc_quantity_parse(text, &quantity, NULL) == 0 && !quantity.negative ? quantity : (struct cc_quantity){0};
}

static void decode_idle(const json_t *idle, struct cc_arena *arena, struct cc_idle_spec *ret) {
    int64_t seconds = 0;

    if (!cc_duration_parse(cc_json_text(idle, "suspendAfter"), &seconds) || seconds < SUSPEND_AFTER_MIN_S)
        return;
    struct cc_quantity cpu = threshold_of(idle, "cpuThreshold", CPU_THRESHOLD, arena);
    struct cc_quantity network = threshold_of(idle, "networkThreshold", NETWORK_THRESHOLD, arena);

    *ret = (struct cc_idle_spec){seconds, cc_quantity_millis(&cpu), cc_quantity_units(&network)};
}

static int32_t port_of(const json_t *item, const char *key, int32_t fallback) {
    int32_t port = cc_api_int32(item, key, fallback);

    return port >= 1 && port <= PORT_MAX ? port : 0;
}

static void decode_service(const json_t *ports, const json_t *status, struct cc_arena *arena, struct cc_service *ret) {
    const json_t *held = cc_json_member(status, "ports");

    ret->message = cc_api_text(status, "message", arena);
    ret->holding_since = cc_api_time(status, "holdingSince");
    ret->has_status = status != NULL;
    ret->holding_port_count = json_array_size(held);
    if (json_array_size(ports) == 0)
        return;
    size_t count = json_array_size(ports) < CC_SERVICE_PORTS_MAX ? json_array_size(ports) : CC_SERVICE_PORTS_MAX;

    ret->ports = CC_ARENA_ARRAY(arena, struct cc_service_port, count);
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(ports, i);
        struct cc_service_port port = {.name = cc_api_text(item, "name", arena), .port = port_of(item, "port", 0)};

        port.target_port = port_of(item, "targetPort", port.port);
        if (!*port.name)
            port.name = cc_arena_printf(arena, "tcp-%d", (int)port.port);
        for (size_t k = 0; k < json_array_size(held); k++)
            if (port_of(json_array_get(held, k), "port", 0) == port.port)
                port.holding_port = port_of(json_array_get(held, k), "holdingPort", 0);
        if (port.port != 0 && port.target_port != 0)
            ret->ports[ret->port_count++] = port;
    }
}

/* The API server's check of a date-time lets more through than any standard, such as the offset +25:00. */
static struct cc_expiry_spec decode_expiry(const json_t *json, struct cc_arena *arena) {
    const char *text = cc_json_text(json, "shutdownTime");
    struct cc_expiry_spec expiry = {.time = cc_api_time(json, "shutdownTime"),
                                    .deletes = cc_text_equal(cc_json_text(json, "shutdownPolicy"), "Delete")};

    if (!text || cc_wall_is_set(expiry.time))
        return expiry;
    expiry.form = CC_TIME_UNUSUAL;
    if (cc_date_time_parse(text, &expiry.time))
        return expiry;
    expiry = (struct cc_expiry_spec){.form = CC_TIME_UNREADABLE};
    if (!cc_date_time_parse(cc_arena_printf(arena, "%.*sZ", CC_DATE_TIME_CLOCK_BYTES, text), &expiry.time))
        expiry.time.ns = 1;
    return expiry;
}

static void decode_time_limits(const json_t *spec, const json_t *status, struct cc_arena *arena,
                               struct cc_cocoonset *set) {
    const json_t *lifecycle = cc_json_member(spec, "lifecycle"), *fork = cc_json_member(spec, "fork");

    set->expiry = decode_expiry(lifecycle, arena);
    if (set->expiry.form == CC_TIME_PLAIN) {
        set->expiry.time = cc_time_limit_in_force(status, set->expiry.time);
        set->expiry.duration_s = cc_time_limit_duration(lifecycle);
    }
    set->expiry_status = decode_expiry(cc_json_member(status, "expiry"), arena);
    set->fork.deadline = cc_time_limit_in_force(status, cc_api_time(fork, "deadline"));
    set->fork.duration_s = cc_time_limit_duration(fork);
}

void cc_cocoonset_sandbox_decode(const json_t *spec, const json_t *status, struct cc_arena *arena,
                                 struct cc_cocoonset *set) {
    decode_idle(cc_json_member(spec, "idle"), arena, &set->idle);
    set->idle_counts_connections =
        set->idle.suspend_after_s > 0 && !cc_json_path(spec, "idle", "networkThreshold", NULL);
    decode_time_limits(spec, status, arena, set);
    set->fork.family = cc_api_text(cc_json_member(spec, "fork"), "family", arena);
    set->activity =
        (struct cc_activity_status){cc_api_text(status, "suspendReason", arena),
                                    cc_api_text(status, "wakeRequest", arena), cc_api_time(status, "lastActivityTime")};
    decode_service(cc_json_path(spec, "service", "ports", NULL), cc_json_member(status, "service"), arena,
                   &set->service);
    set->service.is_exclusive = cc_json_bool(cc_json_member(spec, "service"), "exclusive");
}
