/* The order in which the steps of TLS handshakes are computed. */
#include <check.h>

#include "aio/sync.h"
#include "http/tls_turns.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define STRANGERS 20

struct step {
    uint8_t client;
    size_t *done, place;
};

static struct in6_addr address_of(uint8_t client) {
    return (struct in6_addr){.s6_addr = {[15] = client}};
}

static int note_place(void *arg, struct cc_err *err CC_UNUSED) {
    struct step *step = arg;

    step->place = (*step->done)++;
    return 0;
}

CC_YIELDS static int take_turn(void *arg, struct cc_err *err) {
    return cc_tls_turns_work(address_of(((struct step *)arg)->client), note_place, arg, err);
}

/* The last step comes from address 1. Returns how many ran before it. */
CC_YIELDS static size_t place_of_the_last(bool strangers_share_an_address) {
    struct step steps[STRANGERS + 1];
    struct cc_group group;
    size_t done = 0;

    cc_group_init(&group, STRANGERS + 1);
    for (uint8_t i = 0; i <= STRANGERS; i++) {
        steps[i] =
            (struct step){.client = i == STRANGERS ? 1 : 2 + (strangers_share_an_address ? 0 : i), .done = &done};
        ck_assert_int_eq(cc_group_go(&group, "step", take_turn, &steps[i], nullptr), 0);
    }
    ck_assert_int_eq(cc_group_wait(&group, nullptr), 0);
    return steps[STRANGERS].place;
}

CC_YIELDS static void order_steps(void *arg CC_UNUSED) {
    ck_assert_uint_eq(place_of_the_last(true), 1);
    ck_assert_uint_eq(place_of_the_last(false), STRANGERS);
    cc_tls_turns_trust(address_of(1));
    ck_assert_uint_eq(place_of_the_last(false), 1);
}

START_TEST(tls_turns__strangers_delay_a_trusted_address_by_one_step) {
    cc_test_run(order_steps, nullptr);
}
END_TEST

int main(void) {
    TCase *tcase = tcase_create("all");

    tcase_add_test(tcase, tls_turns__strangers_delay_a_trusted_address_by_one_step);
    return cc_test_main("tls_turns", tcase);
}
