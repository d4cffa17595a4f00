#include "api/pod_ports.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

#define LIST_BYTES_MAX 16384

/* NULL if it is unknown. */
static const char *protocol_of(const json_t *item) {
    static const char *const PROTOCOLS[] = {"TCP", "UDP", "SCTP"};
    const char *protocol = cc_json_member(item, "protocol") ? cc_json_text(item, "protocol") : "TCP";

    for (size_t i = 0; i < CC_ARRAY_LENGTH(PROTOCOLS); i++)
        if (cc_text_equal(protocol, PROTOCOLS[i]))
            return PROTOCOLS[i];
    return NULL;
}

static struct cc_pod_ports decode_list(const json_t *list, struct cc_arena *arena) {
    struct cc_pod_port found[CC_POD_PORTS_MAX];
    struct cc_pod_ports ports = {0};

    for (size_t i = 0; i < json_array_size(list) && ports.count < CC_POD_PORTS_MAX; i++) {
        const json_t *item = json_array_get(list, i);
        const char *name = cc_json_text(item, "name"), *protocol = protocol_of(item);
        int64_t port = cc_json_int(item, "containerPort", 0);

        if (!cc_text_is_empty(name) && protocol && port >= 1 && port <= UINT16_MAX)
            found[ports.count++] = (struct cc_pod_port){cc_arena_strdup(arena, name), protocol, (uint16_t)port};
    }
    if (ports.count > 0)
        ports.items =
            memcpy(CC_ARENA_ARRAY(arena, struct cc_pod_port, ports.count), found, ports.count * sizeof *found);
    return ports;
}

struct cc_pod_ports cc_pod_ports_parse(const char *list, struct cc_arena *arena) {
    json_t *json cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_text_is_empty(list) || cc_json_parse(list, strlen(list), LIST_BYTES_MAX, &json, NULL) != 0)
        return (struct cc_pod_ports){0};
    return decode_list(json, arena);
}

struct cc_pod_ports cc_pod_ports_decode(const json_t *pod, struct cc_arena *arena) {
    const char *annotation = cc_json_text(cc_json_path(pod, "metadata", "annotations", NULL), CC_KEY_PORTS);

    if (annotation)
        return cc_pod_ports_parse(annotation, arena);
    const json_t *containers = cc_json_path(pod, "spec", "containers", NULL);
    json_t *all cc_cleanup(cc_json_decref_p) = json_array();

    for (size_t i = 0; i < json_array_size(containers); i++)
        json_array_extend(all, cc_json_member(json_array_get(containers, i), "ports"));
    return decode_list(all, arena);
}
