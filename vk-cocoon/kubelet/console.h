/* Opens a guest's console for attach: a Unix socket, or the PTY that Cloud Hypervisor gives a guest of an OCI image. */
#ifndef VK_KUBELET_CONSOLE_H
#define VK_KUBELET_CONSOLE_H

#include "base/attributes.h"
#include "base/error.h"

#define VK_ATTACH_CONNECT_MS 5000

/* *ret: a non-blocking descriptor, the caller's. NOT_FOUND when nothing is there, INVALID when it is neither kind. */
CC_YIELDS CC_MUST_USE int vk_attach_open_console(const char *path, int *ret, struct cc_err *err);

#endif
