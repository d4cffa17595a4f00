/* An HTTPS proxy on loopback that serves one tar as an image of one layer, in place of a registry. It forwards nothing,
 * and accepts only a client that knows its random password. */
#ifndef VK_RUNTIME_IMAGE_PROXY_H
#define VK_RUNTIME_IMAGE_PROXY_H

#include "runtime/runtime.h"

#define VK_PROXY_REQUEST_BYTES_MAX 2048 /* of a CONNECT request */

struct vk_image_proxy;
/* Reads the tar once for its digest, and listens. tar is borrowed until the proxy is freed; free it also after an
 * error. host: of the registry that the client asks for. */
CC_YIELDS CC_MUST_USE int vk_image_proxy_start(const char *host, const struct vk_tar_source *tar,
                                               struct vk_image_proxy **ret, struct cc_err *err);
CC_YIELDS void vk_image_proxy_free(struct vk_image_proxy *proxy);

/* All are borrowed. The URL has the password, and the certificate is in PEM. */
const char *vk_image_proxy_url(const struct vk_image_proxy *proxy);
const char *vk_image_proxy_certificate(const struct vk_image_proxy *proxy);
/* Why the last transfer of the tar failed; its code is 0 if none did. */
const struct cc_err *vk_image_proxy_error(const struct vk_image_proxy *proxy);

#endif
