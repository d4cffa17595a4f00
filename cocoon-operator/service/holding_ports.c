#include "service/holding_ports.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "service/objects.h"

#define DATA_KEY "ports"

static const struct cc_kube_resource config_map = {
    .api_version = "v1", .kind = "ConfigMap", .plural = "configmaps", .namespaced = true};

void op_holding_ports_done(struct op_holding_ports *ports) {
    op_ledger_free(cc_take(ports->ledger));
    free(cc_take(ports->version));
}

static void remember_version(struct op_holding_ports *ports, const json_t *stored) {
    const char *version = cc_json_text(cc_json_member(stored, "metadata"), "resourceVersion");
    free(ports->version);
    ports->version = version ? cc_xstrdup(version) : NULL;
}

CC_YIELDS static int load(struct op_holding_ports *ports, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &config_map, .namespace = ports->namespace, .name = OP_LEDGER_NAME};
    json_t *stored cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(ports->kube, &ref, &stored, err);
    if (rc != 0 && rc != CC_NOT_FOUND)
        return rc;
    remember_version(ports, stored);
    rc = op_ledger_parse(cc_text_or(cc_json_text(cc_json_member(stored, "data"), DATA_KEY), ""), &ports->ledger, err);
    if (rc != 0)
        cc_err_wrap(err, "read ConfigMap %s/" OP_LEDGER_NAME, ports->namespace);
    return rc;
}

CC_YIELDS static int store(struct op_holding_ports *ports, struct cc_err *err) {
    struct cc_kube_ref ref = {.resource = &config_map, .namespace = ports->namespace, .name = OP_LEDGER_NAME};
    char *text cc_cleanup(cc_free_p) = op_ledger_format(ports->ledger);
    json_t *stored cc_cleanup(cc_json_decref_p) = NULL;
    json_t *object cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s,s:s,s:{s:s,s:s*},s:{s:s}}", "apiVersion", config_map.api_version, "kind", config_map.kind,
                  "metadata", "name", OP_LEDGER_NAME, "resourceVersion", ports->version, "data", DATA_KEY, text);
    int rc = ports->version ? cc_kube_update(ports->kube, &ref, object, &stored, err)
                            : cc_kube_create(ports->kube, &ref, object, &stored, err);
    if (rc == 0)
        remember_version(ports, stored);
    return rc;
}

static struct op_port_claim claim_of(const struct cc_cocoonset *set, size_t index) {
    const struct cc_service_port *port = &set->service.ports[index];
    return (struct op_port_claim){.uid = set->base.meta.uid, .port = port->port, .known = port->holding_port};
}

/* For all sets at once, so that a burst of new sets shares a few writes. */
static bool update(struct op_holding_ports *ports) {
    struct cc_object_list sets cc_cleanup(cc_object_list_done), slices cc_cleanup(cc_object_list_done);
    struct op_port_demand demand = {0};
    size_t count = 0;

    cc_cache_list(ports->sets, &sets);
    cc_cache_list(ports->slices, &slices);
    for (size_t i = 0; i < sets.count; i++)
        count += cc_cocoonset_of(sets.items[i])->service.port_count;
    struct op_port_claim *claims cc_cleanup(cc_free_p) = cc_xcalloc(count + 1, sizeof *claims);
    int32_t *published cc_cleanup(cc_free_p) = cc_xcalloc(slices.count * CC_SERVICE_PORTS_MAX + 1, sizeof *published);
    for (size_t i = 0; i < sets.count; i++)
        for (size_t k = 0; k < cc_cocoonset_of(sets.items[i])->service.port_count; k++)
            claims[demand.claim_count++] = claim_of(cc_cocoonset_of(sets.items[i]), k);
    for (size_t i = 0; i < slices.count; i++)
        for (size_t k = 0; k < op_service_object_of(slices.items[i])->port_count; k++)
            published[demand.published_count++] = op_service_object_of(slices.items[i])->ports[k];
    demand.claims = claims;
    demand.published = published;
    return op_ledger_update(ports->ledger, &demand, cc_now_wall(), cc_random());
}

CC_YIELDS static int sync_locked(struct op_holding_ports *ports, struct cc_err *err) {
    int rc = ports->ledger ? 0 : load(ports, err);
    if (rc == 0 && update(ports))
        rc = store(ports, err);
    if (rc != 0)
        op_holding_ports_done(ports);
    return rc;
}

int op_holding_ports_sync(struct op_holding_ports *ports, struct cc_err *err) {
    int rc = cc_mutex_lock(&ports->lock, err);
    if (rc != 0)
        return rc;
    rc = sync_locked(ports, err);
    cc_mutex_unlock(&ports->lock);
    return rc;
}

static bool find_all(const struct op_ledger *ledger, const struct cc_cocoonset *set, int32_t *ret) {
    bool has_all = true;
    for (size_t i = 0; i < set->service.port_count; i++) {
        struct op_port_claim claim = claim_of(set, i);
        ret[i] = ledger ? op_ledger_find(ledger, &claim) : claim.known;
        has_all = has_all && ret[i] != 0;
    }
    return has_all;
}

int op_holding_ports_get(struct op_holding_ports *ports, const struct cc_cocoonset *set,
                         int32_t ret[CC_SERVICE_PORTS_MAX], struct cc_err *err) {
    find_all(NULL, set, ret);
    int rc = cc_mutex_lock(&ports->lock, err);
    if (rc != 0)
        return rc;
    if (!ports->ledger || !find_all(ports->ledger, set, ret))
        rc = sync_locked(ports, err);
    if (rc == 0 && !find_all(ports->ledger, set, ret))
        rc = cc_err_set(err, CC_LIMIT,
                        "all %d ports of the activator are in use or were freed within the last hour, so connections "
                        "cannot be held: remove spec.service from sets that do not need it",
                        OP_HOLDING_PORT_COUNT);
    cc_mutex_unlock(&ports->lock);
    return rc;
}
