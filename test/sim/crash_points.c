#include "crash_points.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "branch.h"

#define SEED 1
#define SHOWN_MAX 20
#define STRIDE 7919    /* a prime */
#define FIRST_BATCH 64 /* runs; each batch is four times the last */

struct points {
    const struct sim_scenario *scenario;
    const struct sim_result *plain; /* of the run that goes well */
    uint64_t total, offset;         /* runs that there are, and the first one of a sample */
    uint64_t passed, failed, failures_max;
};

/* The calls that can stop half-way, then every call in each way but the one that goes well, from all over the story:
 * what breaks at one call mostly breaks at others as well, and is found sooner so. */
static void select_run(const struct points *points, uint64_t number, uint8_t *ways_by_call) {
    uint64_t ways = SIM_WAY_HALF - 1;
    uint64_t calls = points->plain->calls;
    uint64_t halves = points->plain->half_call_count;

    number = (points->offset + number) % points->total;
    if (number < halves) {
        ways_by_call[points->plain->half_calls[number]] |= 1U << SIM_WAY_HALF;
        return;
    }
    number -= halves;
    ways_by_call[(calls % STRIDE == 0 ? number : number * STRIDE) % calls + 1] |=
        1U << ((number / calls + number % calls) % ways + 1);
}

static bool goes_on(const struct points *points) {
    return points->failures_max == 0 || points->failed < points->failures_max;
}

static bool done(void *ctx, uint64_t call, enum sim_way way, const struct sim_result *result) {
    struct points *points = ctx;

    points->passed += !result->is_failed;
    if (result->is_failed && points->failed++ < SHOWN_MAX)
        printf("FAILED %s, call %llu %s: %s\n  replay: sim --scenario %s --call %llu --way %d --trace\n",
               points->scenario->name, (unsigned long long)call, sim_way_text(way), result->message,
               points->scenario->name, (unsigned long long)call, way);
    return goes_on(points);
}

static void run_batch(struct points *points, uint64_t first, uint64_t end, unsigned processes) {
    uint8_t *ways = cc_xcalloc(points->plain->calls + 1, 1);

    for (uint64_t number = first; number < end; number++)
        select_run(points, number, ways);
    sim_branches_run(&(struct sim_branches){.scenario = points->scenario,
                                            .seed = SEED,
                                            .ways = ways,
                                            .calls = points->plain->calls,
                                            .processes = processes,
                                            .done = done,
                                            .ctx = points});
    free(ways);
}

static int64_t run_scenario(const struct sim_scenario *scenario, const struct sim_crash_options *options,
                            uint64_t *passed) {
    struct sim_result result;
    struct points points = {.scenario = scenario, .plain = &result, .failures_max = options->failures_max};
    struct sim_options plain = {.seed = SEED, .scenario = scenario};

    sim_run(&plain, &result);
    if (result.is_failed) {
        printf("FAILED %s without any fault: %s\n  replay: sim --scenario %s --trace\n", scenario->name, result.message,
               scenario->name);
        return 1;
    }
    points.total = result.calls * (SIM_WAY_HALF - 1) + result.half_call_count;
    if (options->sample > 0) {
        struct sim_random draw;
        sim_random_init(&draw, options->sample_seed, scenario->name);
        points.offset = sim_random_below(&draw, points.total);
    }
    uint64_t count = options->sample > 0 && options->sample < points.total ? options->sample : points.total;

    for (uint64_t first = 0, size = FIRST_BATCH; first < count && goes_on(&points); first += size, size *= 4)
        run_batch(&points, first, first + size < count ? first + size : count, options->processes);
    *passed += points.passed;
    printf("%-16s %5llu calls %6llu runs %4llu failures   (%s)\n", scenario->name, (unsigned long long)result.calls,
           (unsigned long long)(points.passed + points.failed), (unsigned long long)points.failed, scenario->goal);
    return (int64_t)points.failed;
}

int64_t sim_crash_points(const struct sim_crash_options *options) {
    const char *name = options->name;
    int64_t failures = 0;
    size_t played = 0;
    uint64_t passed = 0;

    for (size_t i = 0; &sim_scenarios[i] != sim_scenarios_end; i++) {
        if (strcmp(name, "all") != 0 && strcmp(name, sim_scenarios[i].name) != 0)
            continue;
        played++;
        failures += run_scenario(&sim_scenarios[i], options, &passed);
        if (options->failures_max > 0 && failures >= (int64_t)options->failures_max)
            break;
    }
    if (played == 0)
        return -1;
    printf("crash points of %zu scenarios: %lld passed, %lld failed\n", played, (long long)passed, (long long)failures);
    return failures;
}
