#include "kubelet/terminal.h"

#include <arpa/inet.h>
#include <string.h>

#include "base/json.h"

static void take_message(struct vk_terminal *terminal) {
    json_t *size cc_cleanup(cc_json_decref_p) = NULL;

    if (cc_json_parse(terminal->message, terminal->length, sizeof terminal->message, &size, NULL) != 0)
        return;
    /* Go ignores the case of keys, and clients rely on that. */
    int64_t rows = cc_json_int(size, "Height", cc_json_int(size, "height", 0));
    int64_t columns = cc_json_int(size, "Width", cc_json_int(size, "width", 0));

    if (rows < 1 || rows > UINT16_MAX || columns < 1 || columns > UINT16_MAX)
        return;
    terminal->rows = (uint16_t)rows;
    terminal->columns = (uint16_t)columns;
    terminal->is_resized = true;
}

void vk_terminal_feed(struct vk_terminal *terminal, const void *bytes, size_t count) {
    for (size_t i = 0; i < count; i++) {
        char byte = ((const char *)bytes)[i];

        if (terminal->length < sizeof terminal->message)
            terminal->message[terminal->length++] = byte;
        if (byte == '}') {
            take_message(terminal);
            terminal->length = 0;
        }
    }
}

void vk_terminal_header(struct vk_terminal *terminal, uint16_t count, uint8_t ret[VK_TERMINAL_HEADER_BYTES]) {
    uint16_t header[] = {htons(terminal->is_resized ? terminal->rows : 0), htons(terminal->columns), htons(count)};

    memcpy(ret, header, sizeof header);
    terminal->is_resized = false;
}
