/* The images of a namespace's guests, including prepared ones. err must not be NULL. */
#ifndef VK_SNAPSHOTS_IMAGES_H
#define VK_SNAPSHOTS_IMAGES_H

#include "aio/sync.h"
#include "runtime/disks.h"
#include "snapshots/snapshots.h"

/* A preparation or pull ends when no caller has waited for it for so long. A pod's replacement comes sooner. */
#define VK_IMAGE_UNWANTED_MS 10000

/* A pull or import of an image that is not prepared. */
struct vk_image_pull {
    const char *name; /* on the host */
    bool is_forced, is_anonymous;
    cc_group_fn run;
    void *arg;
};

/* What a namespace's image has come to. */
struct vk_run_image {
    const char *name;   /* a prepared image that is durable and on this host, or else a name for the runtime to pull */
    const char *remedy; /* for a pull that fails without the logins; NULL = none */
    bool is_given;      /* false: the runtime pulls it without the host's logins, and only such a copy serves */
    bool was_pulled;    /* the namespace may boot the host's copy of that name, if there is one */
};

/* Implemented by images/images.h. Work may outlast a cancelled caller, and counts against the namespace. */
struct vk_image_preparer {
    /* ret->name is in the arena, or is `image`. UNSUPPORTED, with the cause: the source is unreadable, and *ret says
     * what the runtime may try. After any other error the runtime must not get the name. DENIED names the remedy. */
    CC_YIELDS int (*resolve)(void *ctx, const char *namespace, const char *image, bool force, struct cc_arena *arena,
                             struct vk_run_image *ret, struct cc_err *err);
    /* The same for an image that a guest mounts. *ret is the name of a data image that is durable and on this host, in
     * the arena. UNSUPPORTED: the source is unreadable, or is no container image. */
    CC_YIELDS int (*resolve_data)(void *ctx, const char *namespace, const char *image, bool force,
                                  struct cc_arena *arena, const char **ret, struct cc_err *err);
    /* 0 once the registry has that data image. A lost one is stored again from this host's copy. */
    CC_YIELDS int (*confirm_data)(void *ctx, const char *prepared, struct cc_err *err);
    /* Imports a prepared image from the registry, unless this host has it. */
    CC_YIELDS int (*fetch)(void *ctx, const char *namespace, const char *prepared, struct cc_err *err);
    /* After NOT_FOUND from fetch, which *err holds: prepares the image again from its source, and returns 0 only if
     * that gives the same bytes, which the host and the registry then have. image: the name that it may have been
     * prepared from, or "". Otherwise *err gets the remedy and the cause. */
    CC_YIELDS int (*prepare_again)(void *ctx, const char *namespace, const char *prepared, const char *image,
                                   struct cc_err *err);
    /* 0 if the registry has the prepared image. A lost one is prepared again where that gives the same bytes.
     * image: the name that it may have been prepared from, or "". */
    CC_YIELDS int (*confirm)(void *ctx, const char *namespace, const char *prepared, const char *image,
                             struct cc_err *err);
    /* If the namespace has had the prepared image from one that was loaded under that name: a word that stands for
     * both and reveals neither, in the arena. Otherwise NULL. This and the next may be NULL (snapshots/loaded.h). */
    CC_NO_YIELD const char *(*loaded_mark)(void *ctx, const char *namespace, const char *prepared, const char *image,
                                           struct cc_arena *arena);
    /* Takes over another host's marks for one guest, which have spaces between them. It stops at a malformed one. */
    CC_YIELDS void (*note_loaded)(void *ctx, const char *namespace, const char *marks);
    /* 0 once the registry has this portable disk of the prepared image. name: of the disk (runtime/image_name.h). */
    CC_YIELDS int (*store_disk)(void *ctx, const char *name, const char *prepared, const struct vk_disk *disk,
                                struct cc_err *err);
    /* Whether the last success of confirm, confirm_data or store_disk for REPOSITORY:TAG has found it stored in parts.
     * May be NULL. */
    CC_NO_YIELD bool (*is_split)(void *ctx, const char *stored);
    /* Runs it. LIMIT if it would use the space that guests need; the host's copy then serves, unless it is forced,
     * or is anonymous while the copy may have come with a login. */
    CC_YIELDS int (*pull)(void *ctx, const struct vk_image_pull *pull, struct cc_err *err);
    /* Whether the runtime would try that name's registry in plain HTTP, although no address says http://. May be NULL.
     */
    bool (*needs_tls_guard)(void *ctx, const char *name);
    /* A snapshot in the registry needs this pulled image, whose source may change. So the host's copy stays for good.
     */
    CC_YIELDS void (*keep)(void *ctx, const char *name);
    /* Sets *has_garbage if the runtime then has files to collect. */
    CC_YIELDS int (*remove_unused)(void *ctx, bool *has_garbage, struct cc_err *err);
    /* What the preparation or fetch of that image is doing, in the arena; NULL = none runs. May itself be NULL. */
    const char *(*progress)(void *ctx, const char *image, struct cc_arena *arena);
    void *ctx;
    struct vk_disk_port disks;
};
/* Call before any image is needed. Its ctx is borrowed. */
void vk_snapshots_set_preparer(struct vk_snapshots *snapshots, struct vk_image_preparer preparer);
const struct vk_image_preparer *vk_snapshots_preparer(const struct vk_snapshots *snapshots); /* NULL = none */

/* Prepares the image if it needs that, and otherwise is vk_snapshots_ensure_run_image. */
CC_YIELDS CC_MUST_USE int vk_snapshots_image_for_run(struct vk_snapshots *snapshots, const char *namespace,
                                                     const char *image, bool force, struct cc_arena *arena,
                                                     const char **ret, struct cc_err *err);
/* Fetches the snapshot's image if it is a prepared one, and otherwise is vk_snapshots_ensure_base_image. It never
 * resolves a name: a snapshot needs the very disk that its guest booted from. */
CC_YIELDS CC_MUST_USE int vk_snapshots_image_for_clone(struct vk_snapshots *snapshots, const char *namespace,
                                                       const struct vk_snapshot_record *record, struct cc_err *err);

#endif
