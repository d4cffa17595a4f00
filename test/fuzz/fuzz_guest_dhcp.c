/* A packet in each state of the DHCP client: a lease comes only when asked for, and is renewed before it expires. */
#include "fuzz/fuzz.h"
#include "network/dhcp.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    for (enum cg_dhcp_state state = CG_DHCP_SELECTING; state <= CG_DHCP_RENEWING; state++) {
        struct cg_dhcp client = {.state = state};
        uint8_t request[CG_DHCP_REQUEST_BYTES];

        if (cg_dhcp_receive(&client, 0, data, size) == CG_DHCP_LEASED) {
            fuzz_require(state == CG_DHCP_REQUESTING || state == CG_DHCP_RENEWING);
            fuzz_require(client.lease.address.ip && client.due_ms > 0 && client.due_ms < client.expiry_ms);
        }
        int64_t now_ms = client.due_ms;

        cg_dhcp_send(&client, now_ms, request);
        fuzz_require(client.due_ms > now_ms);
    }
    return 0;
}
