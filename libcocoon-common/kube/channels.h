/* The client's side of an exec or port-forward stream: numbered channels on a WebSocket through the API server. The
 * first byte of each message is its channel. */
#ifndef CC_KUBE_CHANNELS_H
#define CC_KUBE_CHANNELS_H

#include "kube/client.h"

/* The API server passes this protocol on to the node. It cannot end a channel. */
#define CC_CHANNELS_V4 "v4.channel.k8s.io"
/* It adds CC_CHANNEL_END. The API server translates it to SPDY, and reports a success if the node just disconnects. */
#define CC_CHANNELS_V5 "v5.channel.k8s.io"
/* The same as v5, under a name that the API server passes on. Nodes of 0.8.0 refuse it. */
#define CC_CHANNELS_OWN "v5.channel.cocoonstack.io"
#define CC_CHANNEL_END 255 /* its message is the number of a channel on which the client sends nothing more */

#define CC_CHANNELS_PATH_BYTES_MAX ((size_t)250 * 1024) /* with the encoded query; a node takes a head of 256 KiB */
#define CC_CHANNELS_PING_MS 20000                       /* load balancers close quiet connections */

struct cc_channels;
/* ref: the pod and its subresource. query: "?key=value...", encoded. protocols: separated by commas, the preferred one
 * first. The request is never repeated. Errors as for cc_kube_get, but without the object's name; OUTCOME_UNKNOWN if it
 * was sent and got no response. */
CC_YIELDS CC_MUST_USE int cc_channels_open(const struct cc_kube *kube, const struct cc_kube_ref *ref, const char *query,
                                           const char *protocols, struct cc_channels **ret, struct cc_err *err);
/* Whether the protocol that the server has chosen has CC_CHANNEL_END. */
bool cc_channels_can_end(const struct cc_channels *channels);

struct cc_channel_data {
    uint8_t channel;
    const uint8_t *bytes; /* valid until the next receive */
    size_t count;         /* may be 0 */
    bool is_last;         /* of its message */
};
/* The next part of a message; for one fiber. GONE if the server has closed the WebSocket in order, UNAVAILABLE if the
 * connection has just ended or broken, PROTOCOL. */
CC_YIELDS CC_MUST_USE int cc_channels_receive(struct cc_channels *channels, struct cc_channel_data *ret,
                                              struct cc_err *err);
/* Waits while the server reads nothing. Several fibers may send. After any error, all later sends give UNAVAILABLE. */
CC_YIELDS CC_MUST_USE int cc_channels_send(struct cc_channels *channels, uint8_t channel, const void *bytes,
                                           size_t count, struct cc_err *err);
/* No other fiber may still use them. It ends no channel, so the server sees a lost client. NULL is fine. */
CC_YIELDS void cc_channels_close(struct cc_channels *channels);

#endif
