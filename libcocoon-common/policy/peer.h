/* What policies read of a pod, of a Namespace, or of the main pod that a CocoonSet has when it runs. Pure. */
#ifndef CC_POLICY_PEER_H
#define CC_POLICY_PEER_H

#include "api/cocoonset.h"
#include "api/pod.h"
#include "kube/reader.h"
#include "policy/rules.h"

#define CC_PEER_LABEL_BYTES_MAX 8192 /* keys and values of a watched object */

/* These decode to a cc_peer, and never fail. */
extern const struct cc_kube_resource cc_peer_pod_resource, cc_peer_namespace_resource, cc_peer_set_resource;
/* For cc_kube.unread_of_pods. */
extern const struct cc_kube_unread cc_peer_unread_of_pods[];

struct cc_peer_service_port {
    uint16_t target, holding; /* holding: 0 = none yet */
};

struct cc_peer {
    struct cc_object base;          /* of its metadata, only name, namespace, uid and resource_version */
    const struct cc_strmap *labels; /* NULL = beyond the limit */
    /* 0 for a pod that has ended or has no VM, and where the address does not identify it: with hostNetwork, and for an
     * unmanaged guest, whose address a user chooses. */
    uint32_t address;
    bool is_guest;
    struct cc_pod_ports ports;
    struct cc_peer_service_port *service_ports; /* of a CocoonSet */
    size_t service_port_count;
};
static inline const struct cc_peer *cc_peer_of(const struct cc_object *object) {
    return (const struct cc_peer *)object;
}
static inline void cc_peer_unref_p(const struct cc_peer **peer) {
    cc_object_unref((const struct cc_object *)*peer);
}

/* A new reference, with all labels and that name and address. */
const struct cc_peer *cc_peer_from_guest(const struct cc_pod *pod, const char *name, uint32_t address);
/* The same for the main pod that the set would get, under the set's name. Without labels if the spec is invalid. */
const struct cc_peer *cc_peer_from_set(const struct cc_cocoonset *set, uint32_t address);
/* Ignores `base`. */
bool cc_peer_equal(const struct cc_peer *a, const struct cc_peer *b);
/* 0 when it has no such port. */
uint16_t cc_peer_port(const struct cc_peer *peer, const char *name, enum cc_ip_protocol protocol);

#endif
