#include "plain_images.h"

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "runtime/image_name.h"
#include "support/node/fake_images.h"

#define ONE_RUN_IN 4
#define REPOSITORY "r/y"
#define CHANGE_MEAN_MS 30000
#define SLOW_CALL_MS 20000

enum source_state { UP, SLOW, DOWN };

struct sim_plain_images {
    struct sim_random random;
    struct cc_memory_registry
        *home; /* NULL in a scenario. Only in the cluster's own registry are these tags followed */
    enum source_state state;
    bool do_mergers_differ;
    int builds;
    json_t *sources; /* names, by the digest of a layer or of a prepared image */
};

static void push(struct sim_plain_images *images, const char *tag) {
    char *content cc_cleanup(cc_free_p) = cc_xasprintf("build %d", ++images->builds);

    json_object_set_new(images->sources, fake_image_push(images->home, REPOSITORY, tag, CC_MERGE_PLAIN, content),
                        json_sprintf(REPOSITORY ":%s", tag));
}

CC_YIELDS static int disturb(void *ctx, enum cc_registry_op op CC_UNUSED, const char *repository CC_UNUSED,
                             const char *reference CC_UNUSED, struct cc_err *err) {
    const struct sim_world *world = ctx;
    enum source_state state = world->faults_on ? world->plain_images->state : UP;

    if (state == DOWN)
        return cc_err_set(err, CC_UNAVAILABLE, "connection refused");
    return state == SLOW ? cc_sleep_ms(SLOW_CALL_MS, err) : 0;
}

void sim_plain_images_build(struct sim_world *world) {
    struct sim_plain_images *images = world->plain_images = CC_NEW(struct sim_plain_images);

    images->sources = json_object();
    sim_random_init(&images->random, world->options->seed, "plain images");
    if (world->options->scenario || (sim_random_below(&images->random, ONE_RUN_IN) != 0 && !world->options->is_plain))
        return;
    world->image_source = cc_memory_registry_new();
    cc_memory_registry_set_hook(world->image_source, disturb, world);
    images->home =
        sim_random_below(&images->random, 2) == 0 && world->has_registry ? world->store : world->image_source;
    images->do_mergers_differ = sim_random_below(&images->random, 2) == 0;
    push(images, "1");
    push(images, "2");
}

void sim_plain_images_free(struct sim_world *world) {
    json_decref(world->plain_images->sources);
    free(world->plain_images);
}

void sim_plain_images_run(void *arg) {
    static const enum source_state states[] = {UP, UP, UP, SLOW, DOWN};
    struct sim_world *world = arg;
    struct sim_plain_images *images = world->plain_images;

    while (images->home && cc_sleep_ms(sim_random_between(&images->random, 0, 2 * CHANGE_MEAN_MS), NULL) == 0 &&
           world->faults_on) {
        images->state = states[sim_random_below(&images->random, CC_ARRAY_LENGTH(states))];
        if (sim_random_below(&images->random, 2) == 0)
            push(images, sim_random_below(&images->random, 2) == 0 ? "1" : "2");
    }
}

struct result {
    const struct cc_writer *sink;
    struct cc_sha256 *hash;
};

CC_YIELDS static int write_result(void *ctx, const void *bytes, size_t count, struct cc_err *err) {
    const struct result *result = ctx;

    cc_sha256_update(result->hash, bytes, count);
    return result->sink->write(result->sink->ctx, bytes, count, err);
}

/* Records what each result was made from, independently of the node's own records. */
CC_YIELDS static int merge(void *ctx, int fd, const struct vk_image_manifest *manifest, const struct cc_writer *sink,
                           enum cc_merge_exit *ret, struct cc_err *err) {
    const struct sim_daemon *node = ctx;
    struct sim_plain_images *images = node->world->plain_images;
    struct fake_merger merger = {.salt = images->do_mergers_differ ? (char)node->index : 0};
    struct cc_sha256 *hash cc_cleanup(cc_sha256_free_p) = cc_sha256_new();
    uint8_t sum[CC_SHA256_BYTES];
    char digest[CC_DIGEST_BYTES];
    int rc =
        fake_merger_port(&merger, "")
            .merge(&merger, fd, manifest, &(struct cc_writer){write_result, &(struct result){sink, hash}}, ret, err);

    cc_sha256_final(hash, sum);
    cc_digest_format(sum, digest);
    cc_json_set_text(images->sources, digest,
                     images->home ? cc_json_text(images->sources, manifest->blobs[1].digest) : SIM_PLAIN_IMAGE);
    return rc;
}

/* Each host builds other bytes of a data image. */
CC_YIELDS static int merge_data(void *ctx, int fd, const struct vk_image_manifest *manifest,
                                const struct cc_writer *sink, enum cc_merge_exit *ret, struct cc_err *err) {
    struct fake_merger merger = {.salt = (char)('a' + ((const struct sim_daemon *)ctx)->index)};

    return fake_merger_port(&merger, "").merge_data(&merger, fd, manifest, sink, ret, err);
}

struct vk_merger sim_plain_images_merger(struct sim_daemon *node) {
    struct vk_merger port = {.merge = merge, .merge_data = merge_data, .ctx = node};

    cc_digest_of("", 0, port.boot_digest);
    return node->world->image_source ? port : (struct vk_merger){0};
}

const char *sim_source_of_image(const struct sim_world *world, const char *image) {
    struct vk_prepared prepared;

    if (cc_text_starts_with(image, SIM_OWN_REGISTRY "/"))
        return image + strlen(SIM_OWN_REGISTRY "/");
    return vk_prepared_parse(image, &prepared)
               ? cc_text_or(cc_json_text(world->plain_images->sources, prepared.digest), image)
               : image;
}
