/* Which ready key of a work queue runs next. Each namespace has a lane, and lanes take turns. For work_queue.c; the
 * limits are described in work_queue.h. Nothing here yields. */
#ifndef CC_KUBE_LANES_H
#define CC_KUBE_LANES_H

#include <stdbool.h>
#include <stddef.h>

#define CC_LANE_PRIORITIES 2 /* 0 is the highest */

/* Embedded in the queue's item, and zeroed before cc_lanes_attach. */
struct cc_lane_entry {
    struct cc_lane *lane;
    struct cc_lane_entry *prev, *next;
    bool is_in_background;
};

/* Zeroed storage has no lanes and no limit. It owns no memory once every entry is detached. */
struct cc_lanes {
    size_t workers;    /* 0 = no limit */
    bool has_few_keys; /* the background has no limits */
    size_t running, in_background;
    struct cc_lane *by_namespace;
    struct cc_lane_turn *turns[CC_LANE_PRIORITIES];
};

/* key: "namespace/name". Keys without a slash share one lane. */
void cc_lanes_attach(struct cc_lanes *lanes, struct cc_lane_entry *entry, const char *key);
/* The entry must be neither ready nor started. */
void cc_lanes_detach(struct cc_lanes *lanes, struct cc_lane_entry *entry);
void cc_lanes_add_ready(struct cc_lanes *lanes, struct cc_lane_entry *entry, size_t priority);
void cc_lanes_remove_ready(struct cc_lanes *lanes, struct cc_lane_entry *entry, size_t priority);
/* The ready entry that may start now, or NULL. */
struct cc_lane_entry *cc_lanes_next(const struct cc_lanes *lanes);
/* For the result of cc_lanes_next, before cc_lanes_remove_ready. Its lane goes to the end of the round. */
void cc_lanes_start(struct cc_lanes *lanes, struct cc_lane_entry *entry, size_t priority);
/* A started entry no longer counts as running, unless too many are in the background. */
void cc_lanes_move_to_background(struct cc_lanes *lanes, struct cc_lane_entry *entry);
void cc_lanes_finish(struct cc_lanes *lanes, struct cc_lane_entry *entry);

#endif
