#include "kube/lanes.h"

#include <stdlib.h>
#include <string.h>
#include <uthash.h>
#include <utlist.h>

#include "base/alloc.h"
#include "kube/work_queue.h"

/* A lane's place in the round of one priority, which it has while it has such entries. */
struct cc_lane_turn {
    struct cc_lane_entry *ready;
    struct cc_lane_turn *prev, *next;
};

struct cc_lane {
    UT_hash_handle hh;
    struct cc_lane_turn turns[CC_LANE_PRIORITIES];
    size_t attached, running, in_background;
    char namespace[];
};

void cc_lanes_attach(struct cc_lanes *lanes, struct cc_lane_entry *entry, const char *key) {
    const char *slash = strchr(key, '/');
    size_t length = slash ? (size_t)(slash - key) : 0;
    struct cc_lane *lane = NULL;

    HASH_FIND(hh, lanes->by_namespace, key, length, lane);
    if (!lane) {
        lane = cc_xcalloc(1, sizeof *lane + length + 1);
        memcpy(lane->namespace, key, length);
        HASH_ADD_KEYPTR(hh, lanes->by_namespace, lane->namespace, length, lane);
    }
    lane->attached++;
    entry->lane = lane;
}

void cc_lanes_detach(struct cc_lanes *lanes, struct cc_lane_entry *entry) {
    struct cc_lane *lane = cc_take(entry->lane);

    if (--lane->attached > 0)
        return;
    HASH_DELETE(hh, lanes->by_namespace, lane);
    free(lane);
}

void cc_lanes_add_ready(struct cc_lanes *lanes, struct cc_lane_entry *entry, size_t priority) {
    struct cc_lane_turn *turn = &entry->lane->turns[priority];

    if (!turn->ready)
        DL_APPEND(lanes->turns[priority], turn);
    DL_APPEND(turn->ready, entry);
}

void cc_lanes_remove_ready(struct cc_lanes *lanes, struct cc_lane_entry *entry, size_t priority) {
    struct cc_lane_turn *turn = &entry->lane->turns[priority];

    DL_DELETE(turn->ready, entry);
    if (!turn->ready)
        DL_DELETE(lanes->turns[priority], turn);
}

/* Only lanes with a running entry are skipped, so the search is short. */
struct cc_lane_entry *cc_lanes_next(const struct cc_lanes *lanes) {
    bool needs_reserve = lanes->workers > 0 && lanes->running >= lanes->workers;

    if (needs_reserve && lanes->running >= 2 * lanes->workers)
        return NULL;
    for (size_t priority = 0; priority < CC_LANE_PRIORITIES; priority++)
        for (const struct cc_lane_turn *turn = lanes->turns[priority]; turn; turn = turn->next)
            if (!needs_reserve || turn->ready->lane->running == 0)
                return turn->ready;
    return NULL;
}

void cc_lanes_start(struct cc_lanes *lanes, struct cc_lane_entry *entry, size_t priority) {
    struct cc_lane_turn *turn = &entry->lane->turns[priority];

    DL_DELETE(lanes->turns[priority], turn);
    DL_APPEND(lanes->turns[priority], turn);
    entry->lane->running++;
    lanes->running++;
}

void cc_lanes_move_to_background(struct cc_lanes *lanes, struct cc_lane_entry *entry) {
    bool is_full =
        entry->lane->in_background == CC_BACKGROUND_PER_NAMESPACE_MAX || lanes->in_background == CC_BACKGROUND_MAX;

    if (entry->is_in_background || (is_full && !lanes->has_few_keys))
        return;
    cc_lanes_finish(lanes, entry);
    entry->is_in_background = true;
    entry->lane->in_background++;
    lanes->in_background++;
}

void cc_lanes_finish(struct cc_lanes *lanes, struct cc_lane_entry *entry) {
    if (entry->is_in_background) {
        entry->lane->in_background--;
        lanes->in_background--;
    } else {
        entry->lane->running--;
        lanes->running--;
    }
    entry->is_in_background = false;
}
