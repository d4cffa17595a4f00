/* What a host has learned about images, kept across restarts. Losing an entry only costs requests to the source, or
 * disk space. */
#ifndef VK_IMAGES_CACHE_H
#define VK_IMAGES_CACHE_H

#include "aio/sync.h"
#include "base/arena.h"
#include "snapshots/journal.h"

#define VK_IMAGE_CACHE_ENTRIES_MAX 1024 /* of each table; beyond it, the least recently used entry is dropped */

enum vk_image_table {
    VK_IMAGE_PLACES,  /* a namespace's folder and a name without a host -> its full name in the snapshot registry */
    VK_IMAGE_NAMES,   /* the key of an access (images/source.h) -> the name to boot or pull */
    VK_IMAGE_RECIPES, /* that key -> the merge version and boot layer with which it was resolved */
    VK_IMAGE_TARGETS, /* that key -> the digest of the manifest or index that it referred to then */
    VK_IMAGE_RESULTS, /* a source tag -> its result (images/store.h) */
    VK_IMAGE_ORIGINS, /* a prepared image -> the name of its source, with the digest */
    VK_IMAGE_REJECTS, /* a source tag -> why the merge rejected it; forgotten at a restart */
    VK_IMAGE_COPIES,  /* an image on this host -> whether it may be removed (images/space.h) */
    VK_IMAGE_PUBLIC,  /* its keys are the images whose last pull by the runtime had no login */
    VK_IMAGE_DISKS,   /* a prepared image -> the disk of it that a push last needed; "" = unknown */
    VK_IMAGE_OWNERS,  /* a namespace's name -> the UID that owns its folder (oci/image_owners.h) */
    VK_IMAGE_LOADED,  /* its keys are a namespace and a mark (snapshots/loaded.h) */
    VK_IMAGE_TABLE_COUNT,
};

struct vk_image_cache {
    struct vk_journal journal;
    json_t *document;
    struct cc_mutex saving;
    bool is_dirty;
};
void vk_image_cache_init(struct vk_image_cache *cache, struct vk_journal journal);
void vk_image_cache_done(struct vk_image_cache *cache);
/* A copy in the arena, or NULL. */
const char *vk_image_cache_get(struct vk_image_cache *cache, enum vk_image_table table, const char *key,
                               struct cc_arena *arena);
/* key and value are valid UTF-8. */
void vk_image_cache_set(struct vk_image_cache *cache, enum vk_image_table table, const char *key, const char *value);
void vk_image_cache_remove(struct vk_image_cache *cache, enum vk_image_table table, const char *key);
/* A JSON object of texts, borrowed for reading. */
json_t *vk_image_cache_table(const struct vk_image_cache *cache, enum vk_image_table table);
/* Writes the journal if anything has changed. A failure is logged. */
CC_YIELDS void vk_image_cache_save(struct vk_image_cache *cache);

#endif
