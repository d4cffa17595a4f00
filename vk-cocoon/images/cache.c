#include "images/cache.h"

#include "base/json.h"
#include "base/text.h"
#include "obs/log.h"
#include "runtime/image_name.h"

static const char *const table_names[VK_IMAGE_TABLE_COUNT] = {"places",  "names",   "recipes", "targets",
                                                              "results", "origins", "rejects", "copies",
                                                              "public",  "disks",   "owners",  "loaded"};

void vk_image_cache_init(struct vk_image_cache *cache, struct vk_journal journal) {
    json_t *stored cc_cleanup(cc_json_decref_p) = journal.load(journal.ctx);

    *cache = (struct vk_image_cache){.journal = journal, .document = json_object()};
    for (size_t i = 0; i < VK_IMAGE_TABLE_COUNT; i++) {
        json_t *entries = i == VK_IMAGE_REJECTS ? NULL : cc_json_member(stored, table_names[i]);

        cc_json_set_new(cache->document, table_names[i], json_is_object(entries) ? json_copy(entries) : json_object());
    }
    /* 0.4.0 stored no disks, and any of its images may have snapshots. */
    json_t *inherited = cc_json_member(stored, table_names[VK_IMAGE_DISKS])
                            ? NULL
                            : vk_image_cache_table(cache, VK_IMAGE_COPIES),
           *state;
    const char *name;

    json_object_foreach (inherited, name, state) {
        if (vk_prepared_parse(name, NULL))
            vk_image_cache_set(cache, VK_IMAGE_DISKS, name, "");
    }
}

void vk_image_cache_done(struct vk_image_cache *cache) {
    cc_json_decref_p(&cache->document);
}

json_t *vk_image_cache_table(const struct vk_image_cache *cache, enum vk_image_table table) {
    return cc_json_member(cache->document, table_names[table]);
}

/* A JSON object keeps the order of insertion. */
static void put_last(json_t *entries, const char *key, const char *value) {
    json_object_del(entries, key);
    if (json_object_size(entries) >= VK_IMAGE_CACHE_ENTRIES_MAX)
        json_object_del(entries, json_object_iter_key(json_object_iter(entries)));
    cc_json_set_text(entries, key, value);
}

const char *vk_image_cache_get(struct vk_image_cache *cache, enum vk_image_table table, const char *key,
                               struct cc_arena *arena) {
    json_t *entries = vk_image_cache_table(cache, table);
    const char *value = cc_arena_strdup(arena, cc_json_text(entries, key));

    if (value)
        put_last(entries, key, value);
    return value;
}

void vk_image_cache_set(struct vk_image_cache *cache, enum vk_image_table table, const char *key, const char *value) {
    json_t *entries = vk_image_cache_table(cache, table);

    cache->is_dirty |= !cc_text_equal(cc_json_text(entries, key), value);
    put_last(entries, key, value);
}

void vk_image_cache_remove(struct vk_image_cache *cache, enum vk_image_table table, const char *key) {
    cache->is_dirty |= json_object_del(vk_image_cache_table(cache, table), key) == 0;
}

void vk_image_cache_save(struct vk_image_cache *cache) {
    struct cc_err err;

    if (!cache->is_dirty || cc_mutex_lock(&cache->saving, NULL) != 0)
        return;
    cache->is_dirty = false;
    if (cache->journal.store(cache->journal.ctx, cache->document, &err) != 0) {
        cache->is_dirty = true;
        cc_log_warn("list of known images not saved", CC_KV("error", err.msg));
    }
    cc_mutex_unlock(&cache->saving);
}
