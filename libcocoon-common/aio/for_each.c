#include "aio/for_each.h"

#include "aio/sync.h"

struct walk {
    size_t count, next;
    cc_each_fn fn;
    void *ctx;
};

CC_YIELDS static int take_numbers(void *arg, struct cc_err *err) {
    struct walk *walk = arg;
    int rc = 0;

    while (rc == 0 && walk->next < walk->count)
        rc = walk->fn(walk->ctx, walk->next++, err);
    return rc;
}

int cc_for_each(size_t count, size_t at_once, cc_each_fn fn, void *ctx, struct cc_err *err) {
    struct walk walk = {.count = count, .fn = fn, .ctx = ctx};
    struct cc_group group;

    cc_group_init(&group, 0);
    for (size_t i = 0; i < at_once && i < count; i++)
        cc_ignore(cc_group_go(&group, "for each", take_numbers, &walk, NULL), "the error comes with the wait");
    return cc_group_wait(&group, err);
}
