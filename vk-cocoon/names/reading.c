#include "names/reading.h"

#include <string.h>

bool vk_name_read(const char *bytes, size_t count, char ret[VK_NAME_BYTES]) {
    if (count > 0 && bytes[count - 1] == '.')
        count--;
    if (count > CC_EGRESS_NAME_BYTES_MAX || memchr(bytes, '\0', count))
        return false;
    for (size_t i = 0; i < count; i++)
        ret[i] = (char)(bytes[i] >= 'A' && bytes[i] <= 'Z' ? bytes[i] - 'A' + 'a' : bytes[i]);
    ret[count] = '\0';
    return cc_egress_name_is_valid(ret);
}
