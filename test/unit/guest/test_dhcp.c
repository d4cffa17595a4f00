#include <arpa/inet.h>
#include <check.h>
#include <stdlib.h>
#include <string.h>

#include "network/dhcp.h"
#include "support/runner.h"

/* Offsets in an IPv4 packet, and message types. */
enum {
    SOURCE = 12,
    PORT = 21,
    OPERATION = 28,
    TRANSACTION = 32,
    CLIENT_IP = 40,
    YOUR_IP = 44,
    MAC = 56,
    OPTIONS = 268
};
enum { DISCOVER = 1, OFFER, REQUEST, ACK = 5, NAK };

static struct cg_dhcp client;
static uint8_t sent[CG_DHCP_REQUEST_BYTES];

static enum cg_dhcp_change expect_request(int type) {
    enum cg_dhcp_change change = cg_dhcp_send(&client, client.due_ms, sent);

    ck_assert_int_eq(sent[OPTIONS + 2], type);
    return change;
}

/* A lease of 100 s. The byte at `spoiled` is inverted, unless that is 0. */
static enum cg_dhcp_change reply(uint8_t type, int64_t now_ms, size_t spoiled) {
    const uint8_t options[] = {53, 1,  type, 0,  1, 4, 255, 255, 255, 0, 3, 4, 10,  0,  0,
                               1,  54, 4,    10, 0, 0, 1,   51,  4,   0, 0, 0, 100, 255};
    uint8_t packet[OPTIONS + sizeof options];

    memcpy(mempcpy(packet, sent, OPTIONS), options, sizeof options);
    memcpy(packet + YOUR_IP, (uint8_t[]){10, 0, 0, 7}, 4);
    packet[PORT] = 67;
    packet[OPERATION] = 2;
    packet[spoiled] ^= spoiled ? 0xff : 0;
    return cg_dhcp_receive(&client, now_ms, packet, sizeof packet);
}

static void take_offer(void) {
    client = (struct cg_dhcp){.mac = {{2, 0, 0, 0, 0, 1}}, .transaction = 77};
    expect_request(DISCOVER);
    ck_assert_int_eq(reply(OFFER, 0, 0), CG_DHCP_UNCHANGED);
    expect_request(REQUEST);
}

static void take_lease(void) {
    take_offer();
    ck_assert_int_eq(reply(ACK, 0, 0), CG_DHCP_LEASED);
}

START_TEST(dhcp__renews_at_half_time_from_its_address) {
    take_lease();
    ck_assert(client.lease.address.ip == inet_addr("10.0.0.7") &&
              client.lease.address.gateway == inet_addr("10.0.0.1"));
    ck_assert_int_eq(client.due_ms, 50000);
    ck_assert_int_eq(expect_request(REQUEST), CG_DHCP_UNCHANGED);
    ck_assert(sent[SOURCE + 3] == 7 && sent[CLIENT_IP + 3] == 7);
    ck_assert_int_eq(reply(ACK, 50000, 0), CG_DHCP_LEASED);
    ck_assert_int_eq(client.expiry_ms, 150000);
}
END_TEST

START_TEST(dhcp__keeps_the_address_until_it_expires) {
    take_lease();
    while (client.due_ms < 100000)
        ck_assert_int_eq(expect_request(REQUEST), CG_DHCP_UNCHANGED);
    ck_assert_int_eq(client.due_ms, 100000);
    ck_assert_int_eq(expect_request(DISCOVER), CG_DHCP_LOST);
}
END_TEST

START_TEST(dhcp__a_refused_renewal_starts_again) {
    take_lease();
    ck_assert_int_eq(reply(NAK, 1, 0), CG_DHCP_UNCHANGED);
    expect_request(REQUEST);
    ck_assert_int_eq(reply(NAK, 50000, 0), CG_DHCP_LOST);
    expect_request(DISCOVER);
}
END_TEST

START_TEST(dhcp__ignores_foreign_and_damaged_replies) {
    static const size_t offsets[] = {PORT, OPERATION, TRANSACTION, MAC, OPTIONS - 1, OPTIONS + 5, OPTIONS + 21};

    take_offer();
    for (size_t i = 0; i < sizeof offsets / sizeof *offsets; i++)
        ck_assert_int_eq(reply(ACK, 0, offsets[i]), CG_DHCP_UNCHANGED);
    for (int i = 0; i < 3; i++)
        expect_request(REQUEST);
    expect_request(DISCOVER);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("dhcp");
    tcase_add_test(tests, dhcp__renews_at_half_time_from_its_address);
    tcase_add_test(tests, dhcp__keeps_the_address_until_it_expires);
    tcase_add_test(tests, dhcp__a_refused_renewal_starts_again);
    tcase_add_test(tests, dhcp__ignores_foreign_and_damaged_replies);
    return cc_test_main("dhcp", tests);
}
