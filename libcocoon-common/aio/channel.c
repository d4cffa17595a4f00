#include <stdlib.h>

#include "aio/sync.h"
#include "aio/waitlist.h"
#include "base/alloc.h"
#include "base/assert.h"

struct cc_channel {
    size_t capacity, head, count;
    bool closed;
    void (*drop)(void *item);
    struct cc_waitlist receivers;
    void *items[];
};

static bool can_receive(const void *object, const struct cc_waiter *waiter CC_UNUSED) {
    const struct cc_channel *channel = object;
    return channel->closed || channel->count > 0;
}

struct cc_channel *cc_channel_new(size_t capacity, void (*drop)(void *item)) {
    cc_assert(capacity > 0 && capacity <= CC_CHANNEL_ITEMS_MAX);
    struct cc_channel *channel = cc_xcalloc(1, sizeof *channel + capacity * sizeof channel->items[0]);
    channel->capacity = capacity;
    channel->drop = drop;
    return channel;
}

static void *take_first(struct cc_channel *channel) {
    void *item = channel->items[channel->head];
    channel->head = (channel->head + 1) % channel->capacity;
    channel->count--;
    return item;
}

void cc_channel_free(struct cc_channel *channel) {
    if (!channel)
        return;
    cc_assert(!channel->receivers.first);
    while (channel->count > 0) {
        void *item = take_first(channel);
        if (channel->drop)
            channel->drop(item);
    }
    free(channel);
}

static void pass_on(struct cc_channel *channel) {
    cc_waitlist_pass_on(&channel->receivers, can_receive, channel);
}

bool cc_channel_try_send(struct cc_channel *channel, void *item) {
    if (channel->closed || channel->count == channel->capacity)
        return false;
    channel->items[(channel->head + channel->count) % channel->capacity] = item;
    channel->count++;
    pass_on(channel);
    return true;
}

int cc_channel_receive(struct cc_channel *channel, void **ret, struct cc_err *err) {
    int rc = cc_waitlist_wait(&channel->receivers, can_receive, channel, 0, "an item of a channel", err);
    if (rc != 0)
        return rc;
    bool empty = channel->count == 0;
    if (!empty)
        *ret = take_first(channel);
    pass_on(channel);
    return empty ? cc_err_set(err, CC_GONE, "the channel is closed") : 0;
}

void cc_channel_close(struct cc_channel *channel) {
    channel->closed = true;
    pass_on(channel);
}
