/* Which namespace owns which folder of images in the snapshot registry ("Owners of loaded images").
 *
 * Any registry client can push an image, so the image itself cannot record an owner. Instead namespaces/NAME belongs to
 * the first namespace of that name, whose UID the operator records. A later one has the folder namespaces/NAME.UID.
 * A record never changes, so nothing that a host has cached under an image's name can pass to another tenant. */
#ifndef CC_OCI_IMAGE_OWNERS_H
#define CC_OCI_IMAGE_OWNERS_H

#include "oci/registry.h"

#define CC_IMAGE_OWNERS_REPOSITORY "cocoon-image-owners" /* has one tag for each name of a namespace */
#define CC_IMAGE_FOLDERS_MAX 16                          /* of one namespace; further adopted UIDs are ignored */

/* *ret: the UID that owns namespaces/NAMESPACE, in the arena; "" if none is recorded. PROTOCOL: the tag is no record.
 * Some registries respond with DENIED or INVALID until the repository exists. */
CC_YIELDS CC_MUST_USE int cc_image_owner_read(const struct cc_registry *registry, const char *namespace,
                                              struct cc_arena *arena, const char **ret, struct cc_err *err);
/* Records the UID unless the name has a record. A registry cannot compare and swap, so only the leader may call it. */
CC_YIELDS CC_MUST_USE int cc_image_owner_record(const struct cc_registry *registry, const char *namespace,
                                                const char *uid, struct cc_err *err);

/* The folders below namespaces/ that a namespace owns, in the arena. It loads images into the first one.
 * uids: as from cc_namespace_uids; "" = there is no such namespace. owner: as from cc_image_owner_read. Pure. */
struct cc_strlist cc_image_folders(const char *namespace, const char *uids, const char *owner, struct cc_arena *arena);

#endif
