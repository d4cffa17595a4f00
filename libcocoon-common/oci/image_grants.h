/* Which namespaces were given which images (docs/reference/security.md#container-images). A host uses its logins, and
 * the snapshot registry, only for those. Pure. */
#ifndef CC_OCI_IMAGE_GRANTS_H
#define CC_OCI_IMAGE_GRANTS_H

#include "oci/image_ref.h"

#define CC_IMAGE_GRANTS_VARIABLE "VK_ALLOWED_IMAGE_REGISTRIES"
#define CC_IMAGE_GRANTS_VALUE "node.allowed.imageRegistries"

struct cc_image_grant {
    const char *namespace; /* NULL = all */
    struct cc_registry_base base;
};
struct cc_image_grants {
    struct cc_image_grant *items;
    size_t count;
};
/* Items [NAMESPACE=][http://]HOST[:PORT][/PATH], separated by commas. INVALID names the item. In the arena. */
CC_MUST_USE int cc_image_grants_parse(const char *text, struct cc_arena *arena, struct cc_image_grants *ret,
                                      struct cc_err *err);

/* The repository below the snapshot registry `own` that belongs to a folder, or with NULL to all:
 * namespaces/FOLDER/NAME or shared/NAME. Docker Hub has no folders, so there every slash is an underscore, which no
 * folder contains. In the arena. */
const char *cc_image_place(const struct cc_registry_base *own, const char *folder, const char *name,
                           struct cc_arena *arena);
/* repository: relative to the snapshot registry. Whether it is the place of some namespace's image. */
bool cc_image_has_owner(const struct cc_registry_base *own, const char *repository);
/* The folder below namespaces/ in which the image lies, in the arena; NULL = none, as always if own is NULL. */
const char *cc_image_folder_of(const struct cc_registry_base *own, const struct cc_image_ref *ref,
                               struct cc_arena *arena);
/* Whether it lies in Docker Hub's library/, as does every name without a slash. */
bool cc_image_is_official(const struct cc_image_ref *ref);
/* own: the snapshot registry; NULL = none. Docker Hub's official images are public, and given to all so that its login
 * raises their rate limit. An item above namespaces/ does not cover the images there. Those in the
 * namespace's own folders (oci/image_owners.h) are not counted here, because its name does not decide that. */
bool cc_image_is_given(const struct cc_image_grants *grants, const struct cc_registry_base *own, const char *namespace,
                       const struct cc_image_ref *ref);
/* The item that would give it, in the arena. */
const char *cc_image_grant_for(const char *namespace, const struct cc_image_ref *ref, struct cc_arena *arena);
/* Whether a request for that image may go to the host of a URL. An item with a path counts only for images below it.
 * namespace NULL: the items of all namespaces count. */
bool cc_image_grants_open(const struct cc_image_grants *grants, const char *namespace, const struct cc_image_ref *ref,
                          const char *host, int port);
/* Whether an item of any namespace, or the snapshot registry, names that host with http://. */
bool cc_image_host_is_plain(const struct cc_image_grants *grants, const struct cc_registry_base *own, const char *host);

#endif
