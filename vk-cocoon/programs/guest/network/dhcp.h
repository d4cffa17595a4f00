/* A DHCP client (RFC 2131) as a state machine over IPv4 packets. It does no I/O and reads no clock. */
#ifndef CG_NETWORK_DHCP_H
#define CG_NETWORK_DHCP_H

#include <stdint.h>

#include "network/link.h"

#define CG_DHCP_CLIENT_PORT 68
#define CG_DHCP_REQUEST_BYTES 328
#define CG_DHCP_REPLY_BYTES_MAX 1500

struct cg_lease {
    struct cg_address address;
    in_addr_t server, resolvers[CG_RESOLVERS_MAX];
    uint32_t seconds, renew_seconds;
    int mtu; /* 0 = not given */
};
enum cg_dhcp_state { CG_DHCP_SELECTING, CG_DHCP_REQUESTING, CG_DHCP_BOUND, CG_DHCP_RENEWING };
/* Starts zeroed but for `mac` and a random `transaction`. */
struct cg_dhcp {
    struct ether_addr mac;
    uint32_t transaction;
    enum cg_dhcp_state state;
    struct cg_lease lease; /* offered or held */
    unsigned attempts;     /* in this state */
    int64_t due_ms, expiry_ms;
};
enum cg_dhcp_change { CG_DHCP_UNCHANGED, CG_DHCP_LEASED, CG_DHCP_LOST };

/* Call at due_ms, and broadcast the packet. Renewals are broadcast too, since a guest's server changes when it moves.
 */
enum cg_dhcp_change cg_dhcp_send(struct cg_dhcp *client, int64_t now_ms, uint8_t ret[CG_DHCP_REQUEST_BYTES]);
/* Ignores whatever is not a valid reply to the last packet. */
enum cg_dhcp_change cg_dhcp_receive(struct cg_dhcp *client, int64_t now_ms, const uint8_t *packet, size_t bytes);

#endif
