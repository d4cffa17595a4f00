#include "runtime/image_name.h"

#include "base/text.h"

bool vk_image_is_plain(const char *name) {
    return name && cc_text_starts_with(name, VK_PLAIN_IMAGE_PREFIX);
}
