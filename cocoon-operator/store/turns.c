#include "store/turns.h"

#include <stdlib.h>
#include <string.h>

#include "base/alloc.h"
#include "base/json.h"

struct op_turns {
    struct cc_work_queue *queue;
    size_t total, per_namespace;
    json_t *holders, *waiters; /* sets of keys, which jansson keeps in the order of their insertion */
};

struct op_turns *op_turns_new(struct cc_work_queue *queue, size_t total, size_t per_namespace) {
    struct op_turns *turns = CC_NEW(struct op_turns);

    *turns = (struct op_turns){queue, total, per_namespace, json_object(), json_object()};
    return turns;
}

void op_turns_free(struct op_turns *turns) {
    if (!turns)
        return;
    json_decref(turns->holders);
    json_decref(turns->waiters);
    free(turns);
}

static bool is_free_for(const struct op_turns *turns, const char *key) {
    size_t prefix = strcspn(key, "/") + 1, own = 0;

    for (void *at = json_object_iter(turns->holders); at; at = json_object_iter_next(turns->holders, at))
        own += strncmp(json_object_iter_key(at), key, prefix) == 0;
    return json_object_size(turns->holders) < turns->total && own < turns->per_namespace;
}

bool op_turn_take(struct op_turns *turns, const char *key) {
    if (json_object_get(turns->holders, key))
        return true;
    bool is_free = is_free_for(turns, key);

    cc_json_set_new(is_free ? turns->holders : turns->waiters, key, json_true());
    if (!is_free)
        return false;
    json_object_del(turns->waiters, key);
    cc_work_queue_move_to_background(turns->queue, key);
    return true;
}

void op_turn_end(struct op_turns *turns, const char *key) {
    if (json_object_del(turns->holders, key) != 0)
        return;
    void *at = json_object_iter(turns->waiters);

    while (at && !is_free_for(turns, json_object_iter_key(at)))
        at = json_object_iter_next(turns->waiters, at);
    if (!at)
        return;
    cc_work_queue_add(turns->queue, json_object_iter_key(at), false);
    json_object_del(turns->waiters, json_object_iter_key(at));
}
