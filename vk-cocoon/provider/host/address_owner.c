#include "provider/host/address_owner.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "network/ip_address.h"
#include "provider/host/address.h"
#include "provider/state/access.h"
#include "provider/state/binding.h"
#include "provider/state/names.h"

#define LIST_MS 20000

/* --- this host ---------------------------------------------------------------------------------------------------- */

static bool has_address(const struct vk_network *network, const struct vk_vm *vm, const char *ip) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};

    for (size_t i = 0; i < vm->nic_count; i++) {
        const char *own = vm->nics[i].ip;

        if (!vm->nics[i].is_static && network->has_leases)
            cc_ignore(network->ops->lease(network->ctx, vm->nics[i].mac, &arena, &own, NULL),
                      "the last known address of its pod counts too");
        if (vk_ip_is_in(cc_text_or(own, ""), ip))
            return true;
    }
    return false;
}

/* A guest whose pod has gone counts too. A VM that an administrator made does not. */
static bool is_of_foreign_guest(const struct vk_provider *provider, const char *namespace, const char *ip) {
    const struct vk_provider_options *options = &provider->options;

    for (const struct vk_entry *entry = provider->entries; entry; entry = entry->hh.next) {
        if (entry->vm && cc_pod_is_managed(entry->pod) && !cc_text_equal(entry->namespace, namespace) &&
            (vk_ip_is_in(vk_address_known(entry), ip) || has_address(&options->network, entry->vm, ip)))
            return true;
    }
    for (const struct vk_named *named = provider->named; named; named = named->hh.next) {
        if (named->vm && has_address(&options->network, named->vm, ip) &&
            !vk_entry_of_vm(provider, NULL, named->name) && vk_name_is_of_guest(&options->grants, named->name) &&
            !vk_access_grants_name(&options->grants, namespace, named->name))
            return true;
    }
    return false;
}

/* --- other hosts -------------------------------------------------------------------------------------------------- */

struct lookup {
    struct vk_provider *provider;
    char ip[INET6_ADDRSTRLEN];
};

/* Several namespaces may have a static toolbox for one machine. */
static int note_namespace(void *namespaces, const json_t *item, struct cc_err *err) {
    struct cc_object *object = NULL;
    int rc = cc_pod_decode(item, &object, err);

    if (rc != 0)
        return rc;
    const struct cc_pod *pod = vk_binding_apply(cc_pod_of(object), NULL);
    bool is_static = !cc_pod_is_managed(pod) && !cc_text_is_empty(cc_pod_annotation(pod, CC_KEY_VM_NAME));

    if (!is_static && !vk_pod_is_over(pod))
        cc_json_set_bool(namespaces, object->meta.namespace, true);
    cc_pod_unref(pod);
    cc_object_unref(object);
    return 0;
}

static bool is_recent(const json_t *result, int64_t age_ms) {
    return result && cc_mono_diff_ms(cc_now_mono(), (struct cc_mono){cc_json_int(result, "time", 0)}) < age_ms;
}

static int look_up(void *argument, struct cc_err *err) {
    const struct lookup *lookup = argument;
    char *selector cc_cleanup(cc_free_p) = cc_xasprintf("status.podIP=%s", lookup->ip);
    struct cc_kube_selection selection = {.resource = &cc_pod_resource, .namespace = "", .field_selector = selector};
    json_t *namespaces cc_cleanup(cc_json_decref_p) = json_object();
    json_t *known = lookup->provider->address_owners, *result;
    const char *ip;
    void *next;
    int rc = cc_kube_list(lookup->provider->options.kube, &selection, note_namespace, NULL, namespaces, NULL, err);

    if (rc != 0)
        return rc;
    json_object_foreach_safe (known, next, ip, result) {
        if (!is_recent(result, VK_ADDRESS_PROBE_AGE_MS))
            json_object_del(known, ip);
    }
    cc_json_set_new(known, lookup->ip,
                    json_pack("{s:I, s:O}", "time", (json_int_t)cc_now_mono().ns, "namespaces", namespaces));
    return 0;
}

static int is_of_foreign_pod(struct vk_provider *provider, const char *namespace, const struct in6_addr *address,
                             int64_t age_ms, bool *ret, struct cc_err *err) {
    struct lookup wanted = {.provider = provider};
    char *flight cc_cleanup(cc_free_p) = cc_xasprintf("owner of %s", vk_ip_format(address, wanted.ip));

    if (!is_recent(cc_json_member(provider->address_owners, wanted.ip), age_ms)) {
        struct lookup *lookup = CC_NEW(struct lookup);

        *lookup = wanted;
        int rc = cc_flights_do(provider->flights, flight, LIST_MS, look_up, lookup, free, err);

        if (rc != 0)
            return rc;
    }
    const json_t *namespaces = cc_json_path(provider->address_owners, wanted.ip, "namespaces", NULL);

    *ret = !namespaces || json_object_size(namespaces) > (cc_json_member(namespaces, namespace) ? 1U : 0U);
    return 0;
}

int vk_address_check(struct vk_provider *provider, const char *namespace, const char *ip, int64_t age_ms,
                     struct cc_err *err) {
    const struct vk_provider_options *options = &provider->options;
    struct cc_err cause = {0};
    struct in6_addr address;
    bool is_refused = !vk_ip_parse(ip, &address) || !vk_access_grants_address(&options->grants, namespace, ip) ||
                      vk_ip_is_in(options->node_ip, ip);
    int rc = 0;

    if (!is_refused && options->network.ops->is_local)
        rc = options->network.ops->is_local(ip, &is_refused, &cause);
    if (!is_refused && rc == 0)
        rc = is_of_foreign_pod(provider, namespace, &address, age_ms, &is_refused, &cause);
    if (is_refused || is_of_foreign_guest(provider, namespace, ip))
        return cc_err_set(err, CC_DENIED,
                          "staticIP %.45s is refused: it must be a machine outside the host and other namespaces, "
                          "which an administrator has listed in node.allowed.staticIPs (VK_ALLOWED_STATIC_IPS)",
                          ip);
    return rc == 0 ? 0
                   : cc_err_set(err, rc == CC_CANCELED ? rc : CC_UNAVAILABLE, "check staticIP %s: %s", ip, cause.msg);
}
