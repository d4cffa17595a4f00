/* The schedule of periodic copies: tables for single decisions, and whole days of a host. */
#include "provider/monitor/copy_schedule.h"

#include <check.h>
#include <stdlib.h>
#include <sys/param.h>

#include "base/attributes.h"
#include "support/runner.h"

#define SECOND INT64_C(1000)
#define MINUTE (60 * SECOND)
#define HOUR (60 * MINUTE)
#define GUESTS 200

static const struct {
    int64_t age_minutes, state_minutes;
    bool is_checkpointed;
    enum vk_copy_need need;
} needs[] = {
    {59, 59, false, VK_COPY_NOT_NEEDED}, {60, 60, false, VK_COPY_DUE},      {600, 29, false, VK_COPY_NOT_NEEDED},
    {600, 30, false, VK_COPY_POSSIBLE},  {600, 67, false, VK_COPY_DUE},     {600, 68, false, VK_COPY_LATE},
    {600, 89, false, VK_COPY_LATE},      {600, 90, false, VK_COPY_OVERDUE}, {600, 67, true, VK_COPY_NOT_NEEDED},
    {600, 68, true, VK_COPY_LATE},       {600, 90, true, VK_COPY_OVERDUE},
};

START_TEST(need__follows_the_ages) {
    const struct vk_copy_guest guest = {.age_ms = needs[_i].age_minutes * MINUTE,
                                        .state_age_ms = needs[_i].state_minutes * MINUTE,
                                        .is_checkpointed = needs[_i].is_checkpointed};

    ck_assert_int_eq(vk_copy_need_of(&guest, HOUR), needs[_i].need);
}
END_TEST

#define WAITS(namespace, minutes) {namespace, 10 * HOUR, (minutes) * MINUTE, false, true, false, 0}
#define SERVED(namespace, minutes, turn_minutes)                                                                       \
    {namespace, 10 * HOUR, (minutes) * MINUTE, false, true, false, (turn_minutes) * MINUTE}
#define BLOCKED(namespace, minutes) {namespace, 10 * HOUR, (minutes) * MINUTE, false, false, false, 0}
#define COPYING(namespace) {namespace, 10 * HOUR, 2 * HOUR, false, false, true, 0}

static const struct {
    const char *what;
    int64_t since_last_start_ms;
    bool is_busy;
    int chosen; /* -1 = none */
    struct vk_copy_guest guests[4];
} choices[] = {
    {"the oldest state first", HOUR, false, 1, {WAITS("a", 61), WAITS("a", 62), WAITS("a", 40)}},
    {"due namespaces take turns", HOUR, false, 2, {SERVED("a", 200, 1), SERVED("b", 61, 2), SERVED("b", 62, 2)}},
    {"an early copy takes no turn from a due one", HOUR, false, 1, {SERVED("b", 59, 59), SERVED("a", 61, 1)}},
    {"a blocked guest holds up no other", HOUR, false, 1, {BLOCKED("a", 200), WAITS("a", 61)}},
    {"an early copy in its turn", 30 * MINUTE, false, 0, {WAITS("a", 40), WAITS("a", 30)}},
    {"and not before", 29 * MINUTE, false, -1, {WAITS("a", 40), WAITS("a", 30)}},
    {"a due copy soon", 30 * SECOND, false, 0, {WAITS("a", 60)}},
    {"but not at once after a start", 29 * SECOND, false, -1, {WAITS("a", 200)}},
    {"a busy host waits", HOUR, true, -1, {WAITS("a", 67)}},
    {"until the copy is late", HOUR, true, 0, {WAITS("a", 68)}},
    {"one at a time", HOUR, false, -1, {COPYING("a"), WAITS("b", 67)}},
    {"unless it is late", HOUR, false, 1, {COPYING("a"), WAITS("a", 68)}},
    {"one namespace leaves the last place",
     HOUR,
     false,
     3,
     {COPYING("a"), COPYING("a"), WAITS("a", 99), WAITS("b", 68)}},
    {"three at most", HOUR, false, -1, {COPYING("a"), COPYING("b"), COPYING("a"), WAITS("c", 200)}},
};

START_TEST(choose__one_decision) {
    const struct vk_copy_host host = {HOUR, choices[_i].since_last_start_ms, choices[_i].is_busy};
    const struct vk_copy_guest *guests = choices[_i].guests;
    size_t count = 0;

    while (count < CC_ARRAY_LENGTH(choices[_i].guests) && guests[count].namespace)
        count++;
    const struct vk_copy_guest *chosen = vk_copy_choose(&host, guests, count);

    ck_assert_msg((chosen ? chosen - guests : -1) == choices[_i].chosen, "%s", choices[_i].what);
}
END_TEST

struct outcome {
    int64_t oldest_ms;                          /* of all states at all times */
    int64_t last_hour_copies, last_hour_gap_ms; /* the shortest time between two starts */
};

/* The guests start together. Each copy takes two seconds, and the agent restarts after each restart_ms. */
static struct outcome run_host(size_t count, int64_t hours, bool is_busy, int64_t restart_ms) {
    struct vk_copy_guest guests[GUESTS];
    struct vk_copy_host host = {HOUR, 0, is_busy};
    struct outcome outcome = {.last_hour_gap_ms = INT64_MAX};

    for (size_t i = 0; i < count; i++)
        guests[i] = (struct vk_copy_guest){.namespace = "a", .can_start = true};
    for (int64_t now = 0; now < hours * HOUR; now += SECOND) {
        for (size_t i = 0; i < count; i++) {
            guests[i].age_ms += SECOND;
            guests[i].state_age_ms += SECOND;
            guests[i].is_copying = guests[i].is_copying && guests[i].state_age_ms < 2 * SECOND;
            outcome.oldest_ms = MAX(outcome.oldest_ms, guests[i].state_age_ms);
        }
        host.since_last_start_ms = now % restart_ms == 0 ? 0 : host.since_last_start_ms + SECOND;
        const struct vk_copy_guest *chosen = vk_copy_choose(&host, guests, count);

        if (!chosen)
            continue;
        ck_assert_int_ge(chosen->age_ms, HOUR);
        guests[chosen - guests].state_age_ms = 0;
        guests[chosen - guests].is_copying = true;
        if (now >= (hours - 1) * HOUR) {
            outcome.last_hour_copies++;
            outcome.last_hour_gap_ms = MIN(outcome.last_hour_gap_ms, host.since_last_start_ms);
        }
        host.since_last_start_ms = 0;
    }
    return outcome;
}

static const size_t host_sizes[] = {1, 7, GUESTS};

START_TEST(choose__spreads_the_copies_over_the_interval) {
    int64_t count = (int64_t)host_sizes[_i];
    struct outcome outcome = run_host(host_sizes[_i], 8, false, INT64_MAX);

    ck_assert_int_le(outcome.oldest_ms, 78 * MINUTE);
    ck_assert_int_le(llabs(outcome.last_hour_copies - count), count / 20);
    ck_assert_int_ge(outcome.last_hour_gap_ms, HOUR / count * 9 / 10);
}
END_TEST

START_TEST(choose__leaves_none_overdue_on_a_busy_host_or_with_restarts) {
    ck_assert_int_lt(run_host(host_sizes[_i], 4, true, INT64_MAX).oldest_ms, 90 * MINUTE);
    ck_assert_int_lt(run_host(host_sizes[_i], 4, false, 5 * MINUTE).oldest_ms, 90 * MINUTE);
}
END_TEST

/* The first guests are of one tenant. Their copies never complete, and they can start again at once. */
static const struct {
    size_t restless, neighbours;
    int64_t attempt_ms;
} tenants[] = {{7, 1, SECOND}, {7, 1, 10 * MINUTE}, {199, 1, 30 * SECOND}, {100, 100, 30 * SECOND}, {3, 197, SECOND}};

START_TEST(choose__one_tenant_makes_no_neighbour_overdue) {
    size_t restless = tenants[_i].restless, count = restless + tenants[_i].neighbours;
    struct vk_copy_guest guests[GUESTS];
    struct vk_copy_host host = {HOUR, 0, false};
    int64_t ends_ms[GUESTS] = {0}, oldest_ms = 0;

    for (size_t i = 0; i < count; i++)
        guests[i] = (struct vk_copy_guest){.namespace = i < restless ? "a" : "b",
                                           .age_ms = 10 * HOUR,
                                           .state_age_ms = HOUR - HOUR * (int64_t)i / (int64_t)count,
                                           .can_start = true};
    for (int64_t now = 0; now < 6 * HOUR; now += SECOND) {
        for (size_t i = 0; i < count; i++) {
            guests[i].state_age_ms += SECOND;
            guests[i].since_turn_ms += SECOND;
            guests[i].is_copying = now < ends_ms[i];
            oldest_ms = MAX(oldest_ms, i < restless ? 0 : guests[i].state_age_ms);
        }
        host.since_last_start_ms += SECOND;
        const struct vk_copy_guest *chosen = vk_copy_choose(&host, guests, count);

        if (!chosen)
            continue;
        size_t index = (size_t)(chosen - guests);

        for (size_t i = 0; i < count; i++)
            if ((i < restless) == (index < restless))
                guests[i].since_turn_ms = 0;
        ends_ms[index] = now + (index < restless ? tenants[_i].attempt_ms : 10 * SECOND);
        if (index >= restless)
            guests[index].state_age_ms = 0;
        host.since_last_start_ms = 0;
    }
    ck_assert_int_le(oldest_ms, 70 * MINUTE);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, need__follows_the_ages, 0, CC_ARRAY_LENGTH(needs));
    tcase_add_loop_test(tests, choose__one_decision, 0, CC_ARRAY_LENGTH(choices));
    tcase_add_loop_test(tests, choose__spreads_the_copies_over_the_interval, 0, CC_ARRAY_LENGTH(host_sizes));
    tcase_add_loop_test(tests, choose__leaves_none_overdue_on_a_busy_host_or_with_restarts, 0,
                        CC_ARRAY_LENGTH(host_sizes));
    tcase_add_loop_test(tests, choose__one_tenant_makes_no_neighbour_overdue, 0, CC_ARRAY_LENGTH(tenants));
    return cc_test_main("copy_schedule", tests);
}
