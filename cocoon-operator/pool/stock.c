#include "pool/stock.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"

void op_stock_init(struct op_stock *stock) {
    *stock = (struct op_stock){json_object(), json_object(), json_object()};
}

void op_stock_done(struct op_stock *stock) {
    json_decref(stock->ready);
    json_decref(stock->reserved);
    json_decref(stock->lines);
}

static char *key_in(const struct cc_object *object, const char *name) {
    return cc_xasprintf("%s/%s", object->meta.namespace, name);
}

static json_t *find(const json_t *table, const struct cc_cocoonpool *pool, const char *name) {
    char *key cc_cleanup(cc_free_p) = key_in(&pool->base, name);
    return json_object_get(table, key);
}

static json_t *open_group(json_t *table, const char *group) {
    if (!json_object_get(table, group))
        cc_json_set_new(table, group, json_object());
    return json_object_get(table, group);
}

static void close_group(json_t *table, const char *group) {
    if (json_object_size(json_object_get(table, group)) == 0)
        json_object_del(table, group);
}

/* A NULL value removes the key. True if it came or went. */
static bool put(json_t *table, const char *group, const char *key, const char *value) {
    json_t *items = open_group(table, group);
    bool is_change = !json_object_get(items, key) != !value;
    if (!value)
        json_object_del(items, key);
    else if (is_change)
        cc_json_set_text(items, key, value);
    close_group(table, group);
    return is_change;
}

bool op_stock_set_ready(struct op_stock *stock, const struct cc_object *set, bool is_ready) {
    char *pool cc_cleanup(cc_free_p) = key_in(set, op_warm_owner(set)->uid);
    bool is_change = put(open_group(stock->ready, pool), cc_strmap_text(&set->meta.labels, CC_KEY_POOL_REVISION),
                         set->meta.uid, is_ready ? set->meta.name : NULL);
    close_group(stock->ready, pool);
    return is_change;
}

void op_stock_reserve(struct op_stock *stock, const struct cc_object *set) {
    cc_json_set_bool(stock->reserved, set->meta.uid, true);
}

void op_stock_release(struct op_stock *stock, const struct cc_object *set) {
    json_object_del(stock->reserved, set->meta.uid);
}

bool op_stock_is_reserved(const struct op_stock *stock, const struct cc_object *set) {
    return cc_json_bool(stock->reserved, set->meta.uid);
}

bool op_stock_set_waiting(struct op_stock *stock, const struct cc_cocoonclaim *claim, bool is_waiting) {
    char *pool cc_cleanup(cc_free_p) = key_in(&claim->base, claim->pool_name);
    char *key cc_cleanup(cc_free_p) = key_in(&claim->base, claim->base.meta.name);
    return put(stock->lines, pool, key, is_waiting ? claim->base.meta.name : NULL);
}

static json_t *line_of(const struct op_stock *stock, const struct cc_cocoonpool *pool) {
    return find(stock->lines, pool, pool->base.meta.name);
}

size_t op_stock_count_waiting(const struct op_stock *stock, const struct cc_cocoonpool *pool) {
    return json_object_size(line_of(stock, pool));
}

static json_t *revisions_of(const struct op_stock *stock, const struct op_template *template) {
    return find(stock->ready, template->pool, template->pool->base.meta.uid);
}

size_t op_stock_count_ready(const struct op_stock *stock, const struct op_template *template) {
    json_t *revisions = revisions_of(stock, template), *sets;
    const char *revision;
    size_t count = 0;
    json_object_foreach (revisions, revision, sets)
        if (template->pool->is_rolling || cc_text_starts_with(revision, template->revision))
            count += json_object_size(sets);
    return count;
}

/* The oldest set of the newest revision that has this prefix and an unreserved set. */
static const char *find_unreserved(const struct op_stock *stock, json_t *revisions, const char *prefix) {
    const char *revision, *uid, *found = NULL;
    json_t *sets, *name;
    json_object_foreach (revisions, revision, sets) {
        if (!cc_text_starts_with(revision, prefix))
            continue;
        json_object_foreach (sets, uid, name) {
            if (cc_json_bool(stock->reserved, uid))
                continue;
            found = json_string_value(name);
            break;
        }
    }
    return found;
}

static bool is_among_first(json_t *line, size_t count, const struct cc_cocoonclaim *claim) {
    const char *key;
    json_t *name;
    json_object_foreach (line, key, name) {
        if (count-- == 0)
            break;
        if (cc_text_equal(json_string_value(name), claim->base.meta.name))
            return true;
    }
    return false;
}

const char *op_stock_choose(const struct op_stock *stock, const struct op_template *template,
                            const struct cc_cocoonclaim *claim) {
    if (template->pool->waits_when_empty &&
        !is_among_first(line_of(stock, template->pool), op_stock_count_ready(stock, template), claim))
        return NULL;
    json_t *revisions = revisions_of(stock, template);
    const char *current = find_unreserved(stock, revisions, template->revision);
    /* A set of an earlier template may lack the credentials that the claim replaces or keeps. */
    return current || !template->pool->is_rolling || op_claim_edits_egress(claim)
               ? current
               : find_unreserved(stock, revisions, "");
}

void op_stock_wake(const struct op_stock *stock, const struct op_template *template, struct cc_work_queue *claims) {
    json_t *line = line_of(stock, template->pool), *name;
    size_t count = op_stock_count_ready(stock, template);
    const char *key;
    json_object_foreach (line, key, name) {
        if (count-- == 0)
            break;
        if (!cc_work_queue_is_processing(claims, key))
            cc_work_queue_add(claims, key, false);
    }
}
