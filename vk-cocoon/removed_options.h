/* Variables that the Go implementation reads. Ignoring one would silently change what its author has asked for. */
#ifndef VK_REMOVED_OPTIONS_H
#define VK_REMOVED_OPTIONS_H

#include "options.h"

/* INVALID if any of them is set. The message names them all, and what applies instead of the first. */
CC_MUST_USE int vk_refuse_removed_options(const struct vk_environment *environment, struct cc_err *err);

#endif
