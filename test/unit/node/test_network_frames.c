/* Goal: the smallest request is use, and what an unused guest sends and receives is not. */
#include <arpa/inet.h>
#include <check.h>
#include <netinet/tcp.h>
#include <string.h>

#include "base/attributes.h"
#include "network/frames.h"
#include "support/runner.h"

#define HOST "10.0.0.1"
#define PEER "10.0.0.9"
#define TCP IPPROTO_TCP
#define UDP IPPROTO_UDP

enum way { IN, OUT, FLOODED, MULTICAST };
static const struct row {
    const char *what, *peer;
    enum way way;
    int protocol, guest_port, peer_port, data_bytes, flags;
    bool is_answered, is_use;
} ROWS[] = {
    {"request", PEER, IN, TCP, 80, 40000, 20, TH_PUSH, false, true},
    {"request over IPv6", "fd00::9", IN, TCP, 80, 40000, 20, TH_PUSH, false, true},
    {"keystroke through the host", HOST, IN, TCP, 22, 40000, 1, TH_PUSH, false, true},
    {"stream from the probed port", PEER, OUT, TCP, 22, 40000, 5, TH_PUSH, false, true},
    {"call of an API", PEER, OUT, TCP, 40000, 443, 20, TH_PUSH, false, true},
    {"guest as a name server", PEER, IN, UDP, 53, 40000, 20, 0, true, true},
    {"probe", HOST, IN, TCP, 22, 40000, 0, TH_SYN, true, false},
    {"banner for the probe", HOST, OUT, TCP, 22, 40000, 20, TH_PUSH, false, false},
    {"keepalive", PEER, IN, TCP, 80, 40000, 1, TH_ACK, false, false},
    {"ping", PEER, IN, IPPROTO_ICMP, 0, 0, 20, 0, true, false},
    {"DHCP", HOST, OUT, UDP, 68, 67, 20, 0, true, false},
    {"NTP", PEER, OUT, UDP, 40000, 123, 20, 0, true, false},
    {"DNS over TCP", PEER, OUT, TCP, 40000, 53, 20, TH_PUSH, true, false},
    {"syslog", PEER, OUT, UDP, 40000, 514, 20, 0, false, false},
    {"link-local", "169.254.1.1", OUT, TCP, 40000, 80, 20, TH_PUSH, true, false},
    {"link-local IPv6", "fe80::9", OUT, TCP, 40000, 80, 20, TH_PUSH, true, false},
    {"another guest's request", PEER, FLOODED, TCP, 80, 40000, 20, TH_PUSH, false, false},
    {"discovery", PEER, MULTICAST, UDP, 3702, 40000, 20, 0, true, false},
};

static bool is_host(struct in_addr address) {
    return address.s_addr == inet_addr(HOST);
}

static void put16(uint8_t *at, int value) {
    at[0] = (uint8_t)(value >> 8);
    at[1] = (uint8_t)value;
}

static bool show(struct vk_frames *frames, const struct row *row, enum way way) {
    static const uint8_t destinations[] = {[IN] = 2, [OUT] = 4, [FLOODED] = 6, [MULTICAST] = 1};
    bool is_ipv6 = strchr(row->peer, ':') != NULL, is_out = way == OUT;
    uint8_t frame[VK_FRAME_HEADER_BYTES] = {destinations[way], [6] = is_out ? 2 : 4};
    uint8_t *ip = frame + 14, *transport = ip + (is_ipv6 ? 40 : 20);
    int length = (row->protocol == TCP ? 32 : 8) + row->data_bytes;

    put16(frame + 12, is_ipv6 ? ETHERTYPE_IPV6 : ETHERTYPE_IP);
    ip[0] = is_ipv6 ? 0x60 : 0x45;
    ip[is_ipv6 ? 6 : 9] = (uint8_t)row->protocol;
    put16(ip + (is_ipv6 ? 4 : 2), length + (is_ipv6 ? 0 : 20));
    ck_assert(is_ipv6 ? inet_pton(AF_INET6, row->peer, ip + (is_out ? 24 : 8))
                      : inet_pton(AF_INET, row->peer, ip + (is_out ? 16 : 12)));
    put16(transport, is_out ? row->guest_port : row->peer_port);
    put16(transport + 2, is_out ? row->peer_port : row->guest_port);
    put16(transport + 12, 0x8000 | row->flags);
    return vk_frame_carries_data(frames, frame, sizeof frame);
}

START_TEST(frames__use) {
    const struct row *row = &ROWS[_i];
    struct vk_frames frames = {.mac = {{2}}, .probed.liveness = 22, .is_host = is_host};
    enum way back = row->way == OUT ? IN : OUT;
    bool is_use = show(&frames, row, row->way) || show(&frames, row, row->is_answered ? back : row->way);

    ck_assert_msg(is_use == row->is_use, "%s", row->what);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_add_loop_test(tests, frames__use, 0, (int)CC_ARRAY_LENGTH(ROWS));
    return cc_test_main("frames", tests);
}
