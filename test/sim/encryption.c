#include "encryption.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "oci/encrypted_config.h"
#include "oci/media_types.h"
#include "oci/page_format.h"
#include "oci/reference.h"
#include "scenarios.h"

bool sim_decrypt_layer(const struct sim_world *world, const char *repository, const struct cc_manifest *manifest,
                       size_t layer, uint8_t *bytes, size_t *count) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    struct cc_snapshot_config config;
    struct cc_snapshot_key key;
    const char *name = cc_strmap_text(&manifest->annotations, CC_ANNOTATION_KEY);
    size_t size = 0, header = layer > 0 ? CC_PAGE_HEADER_BYTES : 0;
    const char *blob = cc_memory_registry_blob(world->store, repository, manifest->config.digest, &size);

    if (!cc_snapshot_key_decode(name, fake_kube_text(world->api, "secrets", SIM_KEY_NAMESPACE, name, "data/key"),
                                &key) ||
        cc_snapshot_config_parse(blob, size, &arena, &config, NULL) != 0 ||
        cc_config_decrypt(&key, manifest, &arena, &config, NULL) != 0)
        return false;
    const struct cc_message message = {&config.layer_keys[layer / 2], layer > 0 ? CC_MESSAGE_FRAME : CC_MESSAGE_MAP, 0,
                                       bytes, header};

    size = *count - header;
    *count -= CC_CIPHER_TAG_BYTES;
    return cc_cipher_decrypt(&message, bytes + header, &size, NULL) == 0;
}

bool sim_names_other_image(const json_t *manifest, const char *image) {
    const json_t *annotations = cc_json_member(manifest, "annotations");
    const char *named = cc_text_or(cc_json_text(annotations, CC_ANNOTATION_BASE_IMAGE),
                                   cc_json_text(annotations, CC_ANNOTATION_IMAGE_HASH));

    return !cc_text_is_empty(named) && !cc_image_matches(named, image);
}

static void rotate(struct sim_world *world) {
    fake_kube_drop(world->api, "configmaps", SIM_KEY_NAMESPACE, SIM_NAMESPACE);
}

CC_YIELDS static void suspend_and_resume(struct sim_world *world) {
    story_suspend(world, true);
    story_settle(world);
    story_suspend(world, false);
    story_settle(world);
}

void story_encrypted(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "always"});
    suspend_and_resume(world);
    rotate(world);
    suspend_and_resume(world);
    story_delete_set(world);
}

static int lose_key_before_the_tag(void *ctx, enum cc_registry_op op, const char *repository CC_UNUSED,
                                   const char *reference, struct cc_err *err CC_UNUSED) {
    struct sim_world *world = ctx;

    if (op != CC_REGISTRY_PUT_MANIFEST || strcmp(reference, CC_TAG_HIBERNATE) != 0)
        return 0;
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    const char *name = fake_kube_text(world->api, "configmaps", SIM_KEY_NAMESPACE, SIM_NAMESPACE, "data/current");

    if (!name || !fake_kube_drop(world->api, "secrets", SIM_KEY_NAMESPACE, name))
        sim_violation(world, "i", "a snapshot is written before its key is stored");
    sim_ledger_forget_tags(world);
    return 0;
}

/* The key never returns, so the guest survives only if its VM is kept until a new key is current. */
void story_encrypted_key_lost(struct sim_world *world) {
    story_create(world, &(struct sim_set_spec){.policy = "never"});
    cc_memory_registry_set_hook(world->store, lose_key_before_the_tag, world);
    story_suspend(world, true);
    sim_sleep(world, 90000);
    cc_memory_registry_set_hook(world->store, NULL, NULL);
    rotate(world);
    suspend_and_resume(world);
    story_delete_set(world);
}
