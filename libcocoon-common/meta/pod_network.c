#include "meta/pod_network.h"

#include <string.h>

#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/credentials.h"
#include "meta/egress.h"
#include "meta/guest_network.h"
#include "meta/pod_metadata.h"
#include "meta/vm_spec.h"

#define DIGEST_DIGITS 16

static const char *ports_of(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox) {
    return toolbox ? toolbox->vm.ports : set->agent.vm.ports;
}

/* A static toolbox is a machine elsewhere, whose traffic passes no node. */
static const char *egress_of(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox) {
    return toolbox && cc_toolbox_is_static(toolbox) ? "" : set->egress;
}

static const char *denied_ingress_of(const struct cc_cocoonset *set) {
    if (!set->denies_ingress)
        return "";
    return set->agent.replicas > 0 || set->toolbox_count > 0 ? CC_DENY_INGRESS_OTHER_SETS : CC_DENY_INGRESS_ALL;
}

static const char *digest_of(const char *egress, char buffer[CC_SHA256_HEX_BYTES]) {
    const char *text = cc_text_or(egress, "");

    cc_sha256_hex_of(text, strlen(text), buffer);
    buffer[DIGEST_DIGITS] = '\0';
    return buffer;
}

bool cc_pod_asks_to_confirm(const struct cc_object_meta *pod, const char *egress) {
    const char *digest = strchr(cc_strmap_text(&pod->annotations, CC_KEY_EGRESS_GENERATION), '-');
    char wanted[CC_SHA256_HEX_BYTES];

    return digest && cc_text_equal(digest + 1, digest_of(egress, wanted)) &&
           cc_text_equal(cc_strmap_text(&pod->annotations, CC_KEY_EGRESS), egress);
}

/* Returns the value of CC_KEY_EGRESS_GENERATION, or "" for none. The pod keeps its value while its domain list stays
 * the same, so other edits of the set need no new confirmation. */
static const char *egress_generation_of(const struct cc_cocoonset *set, const char *egress,
                                        const struct cc_object_meta *present, struct cc_arena *arena) {
    char digest[CC_SHA256_HEX_BYTES];

    if (!set->confirms_egress)
        return "";
    if (present && cc_pod_asks_to_confirm(present, egress))
        return cc_strmap_text(&present->annotations, CC_KEY_EGRESS_GENERATION);
    return cc_arena_printf(arena, "%lld-%s", (long long)set->base.meta.generation, digest_of(egress, digest));
}

void cc_pod_egress_metadata(const struct cc_cocoonset *set, const char *egress, const struct cc_object_meta *present,
                            json_t *metadata) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    cc_pod_metadata_put(metadata, present, "annotations", CC_KEY_EGRESS, egress);
    cc_pod_metadata_put(metadata, present, "annotations", CC_KEY_EGRESS_GENERATION,
                        egress_generation_of(set, egress, present, &arena));
}

void cc_pod_network_metadata(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox,
                             const struct cc_object_meta *present, json_t *metadata) {
    /* Without the annotation, the ports that the container was created with would apply again. */
    const char *no_ports = present && cc_strmap_has(&present->annotations, CC_KEY_PORTS) ? "[]" : "";

    cc_pod_metadata_put(metadata, present, "annotations", CC_KEY_PORTS, cc_text_or(ports_of(set, toolbox), no_ports));
    cc_pod_egress_metadata(set, egress_of(set, toolbox), present, metadata);
    cc_pod_metadata_put(metadata, present, "labels", CC_KEY_DENY_INGRESS, denied_ingress_of(set));
    cc_pod_metadata_put(metadata, present, "labels", CC_KEY_EXCLUSIVE_SERVICE, set->service.is_exclusive ? "true" : "");
}

/* For Services and the cluster's network plugin, which do not read the annotation. */
static void add_container_ports(const char *list, json_t *container) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_pod_ports ports = cc_pod_ports_parse(list, &arena);

    if (ports.count == 0)
        return;
    json_t *items = json_array();

    for (size_t i = 0; i < ports.count; i++)
        cc_json_append_new(items, json_pack("{s:s, s:i, s:s}", "name", ports.items[i].name, "containerPort",
                                            (int)ports.items[i].port, "protocol", ports.items[i].protocol));
    cc_json_set_new(container, "ports", items);
}

void cc_pod_network_build(const struct cc_cocoonset *set, const struct cc_toolbox_spec *toolbox, json_t *pod) {
    cc_pod_network_metadata(set, toolbox, NULL, json_object_get(pod, "metadata"));
    add_container_ports(ports_of(set, toolbox), json_array_get(cc_json_path(pod, "spec", "containers", NULL), 0));
    if (!cc_text_is_empty(egress_of(set, toolbox)))
        cc_pod_require_firewall(pod);
    if (cc_egress_has_credentials(egress_of(set, toolbox)))
        cc_json_set_text(cc_json_path(pod, "spec", "nodeSelector", NULL), CC_KEY_EGRESS_CREDENTIALS, "true");
}

void cc_pod_require_firewall(json_t *pod) {
    cc_json_set_text(cc_json_path(pod, "spec", "nodeSelector", NULL), CC_KEY_GUEST_FIREWALL, "true");
}
