/* Names of container images as Docker reads them. Pure. */
#ifndef CC_OCI_IMAGE_REF_H
#define CC_OCI_IMAGE_REF_H

#include "http/url.h"
#include "oci/docker_hub.h"
#include "oci/reference.h"

#define CC_IMAGE_NAME_BYTES_MAX 768

struct cc_image_ref {
    const char *host;       /* host[:port] in lower case; CC_DOCKER_HUB_INDEX if the name has none */
    const char *repository; /* at that host */
    const char *reference;  /* the digest if there is one, else the tag */
    const char *relative;   /* the repository as written, if the name has no host; else NULL */
};
/* [HOST[:PORT]/]REPOSITORY[:TAG][@sha256:HEX], or INVALID. Strings are in the arena. */
CC_MUST_USE int cc_image_ref_parse(const char *name, struct cc_arena *arena, struct cc_image_ref *ret,
                                   struct cc_err *err);
/* The full name, in the arena. */
const char *cc_image_ref_format(const struct cc_image_ref *ref, struct cc_arena *arena);
/* host[:port] as the URL https://HOST/, in lower case and with one name for Docker Hub; false if it is malformed. */
bool cc_registry_host_parse(const char *host, struct cc_arena *arena, struct cc_url *ret);
/* Compares two host[:port], apart from case, the port 443 and the aliases of Docker Hub. */
bool cc_registry_host_equal(const char *a, const char *b);
/* The rest of the repository if it is at ("") or below the base, else NULL. Borrowed from ref. */
const char *cc_image_ref_below(const struct cc_image_ref *ref, const struct cc_registry_base *base);

#endif
