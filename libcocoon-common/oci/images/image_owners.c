#include "oci/image_owners.h"

#include <string.h>

#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "oci/empty_artifact.h"

#define TYPE "application/vnd.cocoonstack.image-owner.v1+json"
#define ANNOTATION_UID "cocoonstack.images.owner.namespace-uid"

int cc_image_owner_read(const struct cc_registry *registry, const char *namespace, struct cc_arena *arena,
                        const char **ret, struct cc_err *err) {
    struct cc_strmap annotations = {0};
    bool is_found = false;
    int rc =
        cc_registry_annotations(registry, CC_IMAGE_OWNERS_REPOSITORY, namespace, arena, &is_found, &annotations, err);

    if (rc == 0 && is_found && !*cc_strmap_text(&annotations, ANNOTATION_UID))
        rc = cc_err_set(err, CC_PROTOCOL, CC_IMAGE_OWNERS_REPOSITORY ":%s names no owner; delete that tag", namespace);
    if (rc != 0)
        return cc_err_wrap(err, "read the owner of the images of namespace %s", namespace);
    *ret = cc_strmap_text(&annotations, ANNOTATION_UID);
    return 0;
}

int cc_image_owner_record(const struct cc_registry *registry, const char *namespace, const char *uid,
                          struct cc_err *err) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const char *owner = "";
    /* The blob creates the repository. After that only a 404 means that there is no record, and a refusal does not. */
    int rc = cc_empty_artifact_put_blob(registry, CC_IMAGE_OWNERS_REPOSITORY, err);

    if (rc == 0)
        rc = cc_image_owner_read(registry, namespace, &arena, &owner, err);
    if (rc != 0 || *owner)
        return rc;
    json_t *annotations cc_cleanup(cc_json_decref_p) = json_pack("{s:s}", ANNOTATION_UID, uid);
    char *text cc_cleanup(cc_free_p) = cc_json_dump(annotations);
    const char *manifest = cc_arena_printf(&arena, "{" CC_EMPTY_ARTIFACT_FIELDS(TYPE) ",\"annotations\":%s}", text);

    return registry->ops->put_manifest(registry->ctx, CC_IMAGE_OWNERS_REPOSITORY, namespace, CC_TYPE_OCI_MANIFEST,
                                       manifest, strlen(manifest), err);
}

struct cc_strlist cc_image_folders(const char *namespace, const char *uids, const char *owner, struct cc_arena *arena) {
    char *items = cc_arena_strdup(arena, uids), *rest = NULL;
    struct cc_strlist folders = {0};

    if (!*owner) {
        cc_strlist_add(&folders, arena, namespace);
        return folders;
    }
    /* No namespace has a dot in its name. */
    for (char *uid = strtok_r(items, ",", &rest); uid && folders.count < CC_IMAGE_FOLDERS_MAX;
         uid = strtok_r(NULL, ",", &rest))
        cc_strlist_add_unique(&folders, arena,
                              cc_text_equal(uid, owner) ? namespace : cc_arena_printf(arena, "%s.%s", namespace, uid));
    return folders;
}
