/* Stand-ins for the source registries and for cocoon-image, which work on virtual time. */
#ifndef CC_TEST_FAKE_IMAGES_H
#define CC_TEST_FAKE_IMAGES_H

#include "images/images.h"
#include "support/memory_registry.h"

/* An image of one layer, which the merger gives that verdict. Returns the layer's digest, owned by the registry. */
const char *fake_image_push(struct cc_memory_registry *registry, const char *repository, const char *tag,
                            enum cc_merge_exit verdict, const char *content);
/* Every host name leads to that registry. */
/* The repositories below private/ need a login. */
struct vk_registries fake_registries(struct cc_memory_registry *registry);

struct fake_merger {
    char salt; /* part of every result, as another version of the compressor would be */
    int calls;
};
/* Its tar is the salt and then the content. */
struct vk_merger fake_merger_port(struct fake_merger *merger, const char *boot_layer);

#endif
