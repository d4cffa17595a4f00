#include "names/hello.h"

#include <string.h>

#define RECORD_BYTES_MAX (16384 + 2048)
#define MAJOR_VERSION 3
#define VERSION_BYTES 2
#define RANDOM_BYTES 32
#define MESSAGE_HEADER_BYTES 4
#define NAME_HEADER_BYTES 5 /* the list's length, the name's type and its length */

#define NOT_TLS "it does not begin with a TLS hello"
#define MALFORMED "its TLS hello is malformed"
#define NO_NAME "its TLS hello has no server name"

enum { CHANGE_CIPHER_SPEC = 20, ALERT, HANDSHAKE, APPLICATION_DATA };
enum { CLIENT_HELLO = 1, SERVER_HELLO };

/* In the order of the message. From EXTENSION_TYPE on, they repeat. */
enum field {
    TYPE,
    LENGTH,
    VERSION_AND_RANDOM,
    SESSION_LENGTH,
    SESSION,
    CIPHERS_LENGTH,
    CIPHERS,
    COMPRESSION_LENGTH,
    COMPRESSION,
    EXTENSIONS_LENGTH,
    EXTENSION_TYPE,
    EXTENSION_LENGTH,
    EXTENSION,
    NAME_LIST_LENGTH,
    NAME_TYPE_AND_LENGTH,
    NAME,
};

static void expect(struct vk_hello *hello, enum field field, uint32_t bytes, struct vk_reading *reading) {
    if (field > LENGTH && bytes > hello->message_left)
        reading->problem = field == EXTENSIONS_LENGTH ? NO_NAME : MALFORMED;
    hello->field = (uint8_t)field;
    hello->field_bytes = bytes;
    hello->field_read = hello->value = 0;
}

static void end_extension(struct vk_hello *hello, struct vk_reading *reading) {
    if (hello->message_left > 0) {
        expect(hello, EXTENSION_TYPE, 2, reading);
    } else if (!hello->has_name) {
        reading->problem = NO_NAME;
    } else {
        hello->count++;
        hello->has_name = false;
        reading->ends_message = true;
        expect(hello, TYPE, 1, reading);
    }
}

/* Servers differ in which of several names they take, so there must be one extension with one name. */
static void end_name_field(struct vk_hello *hello, struct vk_reading *reading) {
    uint32_t value = hello->value;

    if (hello->field == NAME) {
        hello->has_name = true;
        if (!vk_name_read(hello->name, hello->field_bytes, hello->name)) {
            reading->problem = "its TLS server name is not a valid name";
            return;
        }
        reading->name = hello->name;
        end_extension(hello, reading);
    } else if (hello->field == NAME_LIST_LENGTH && value == hello->name_bytes + 3) {
        expect(hello, NAME_TYPE_AND_LENGTH, 3, reading);
    } else if (hello->field == NAME_TYPE_AND_LENGTH && value == hello->name_bytes) {
        expect(hello, NAME, value, reading);
    } else {
        reading->problem = MALFORMED;
    }
}

static void begin_extension(struct vk_hello *hello, struct vk_reading *reading) {
    uint32_t bytes = hello->value;

    if (!hello->is_name_extension) {
        expect(hello, EXTENSION, bytes, reading);
    } else if (hello->has_name) {
        reading->problem = "its TLS hello has several server names";
    } else if (bytes <= NAME_HEADER_BYTES || bytes - NAME_HEADER_BYTES >= VK_NAME_BYTES) {
        reading->problem = MALFORMED;
    } else {
        hello->name_bytes = bytes - NAME_HEADER_BYTES;
        expect(hello, NAME_LIST_LENGTH, 2, reading);
    }
}

static void end_field(struct vk_hello *hello, struct vk_reading *reading) {
    enum field next = hello->field + 1;

    switch ((enum field)hello->field) {
    case TYPE:
        reading->problem = hello->value == CLIENT_HELLO ? NULL : NOT_TLS;
        expect(hello, next, 3, reading);
        break;
    case LENGTH:
        hello->message_left = hello->value;
        reading->problem = hello->value > VK_HELLO_BYTES_MAX ? "its TLS hello has more than 64 KiB" : NULL;
        expect(hello, next, VERSION_BYTES + RANDOM_BYTES, reading);
        break;
    case VERSION_AND_RANDOM:
    case CIPHERS:
        expect(hello, next, 1, reading);
        break;
    case SESSION_LENGTH:
    case CIPHERS_LENGTH:
    case COMPRESSION_LENGTH:
        expect(hello, next, hello->value, reading);
        break;
    case SESSION:
    case COMPRESSION:
        expect(hello, next, 2, reading);
        break;
    case EXTENSIONS_LENGTH:
        if (hello->value == hello->message_left)
            end_extension(hello, reading);
        else
            reading->problem = MALFORMED;
        break;
    case EXTENSION_TYPE:
        hello->is_name_extension = hello->value == 0;
        expect(hello, next, 2, reading);
        break;
    case EXTENSION_LENGTH:
        begin_extension(hello, reading);
        break;
    case EXTENSION:
        end_extension(hello, reading);
        break;
    case NAME_LIST_LENGTH:
    case NAME_TYPE_AND_LENGTH:
    case NAME:
        end_name_field(hello, reading);
        break;
    }
}

static void read_handshake_byte(struct vk_hello *hello, uint8_t byte, struct vk_reading *reading) {
    if (hello->field == TYPE)
        hello->field_bytes = 1;
    if (hello->field == NAME)
        hello->name[hello->field_read] = (char)byte;
    if (hello->field > LENGTH)
        hello->message_left--;
    hello->value = hello->value << 8 | byte;
    hello->field_read++;
    while (hello->field_read == hello->field_bytes && !reading->problem)
        end_field(hello, reading);
}

/* Other records may only follow a complete hello: ChangeCipherSpec, an alert, or early data. */
static const char *read_header_byte(struct vk_hello *hello, uint8_t byte) {
    const uint8_t *header = hello->header;

    hello->header[hello->header_bytes++] = byte;
    bool is_between = hello->count > 0 && hello->field == TYPE;
    bool is_known =
        header[0] == HANDSHAKE || (is_between && header[0] >= CHANGE_CIPHER_SPEC && header[0] <= APPLICATION_DATA);

    if (!is_known || (hello->header_bytes > 1 && header[1] != MAJOR_VERSION))
        return hello->count == 0 && hello->field == TYPE ? NOT_TLS : MALFORMED;
    if (hello->header_bytes < VK_TLS_HEADER_BYTES)
        return NULL;
    hello->header_bytes = 0;
    hello->record_left = (uint32_t)header[3] << 8 | header[4];
    return hello->record_left == 0 || hello->record_left > RECORD_BYTES_MAX ? MALFORMED : NULL;
}

struct vk_reading vk_hello_read(struct vk_hello *hello, const uint8_t *bytes, size_t count) {
    struct vk_reading reading = {0};

    if (hello->record_left > 0 && hello->header[0] != HANDSHAKE) {
        reading.used = count < hello->record_left ? count : hello->record_left;
        reading.is_opaque = true;
        hello->record_left -= (uint32_t)reading.used;
        return reading;
    }
    while (reading.used < count && !reading.problem && !reading.name && !reading.ends_message) {
        if (hello->record_left == 0) {
            reading.problem = read_header_byte(hello, bytes[reading.used++]);
        } else if (hello->header[0] == HANDSHAKE) {
            hello->record_left--;
            read_handshake_byte(hello, bytes[reading.used++], &reading);
        } else {
            break;
        }
    }
    return reading;
}

bool vk_hello_is_partial(const struct vk_hello *hello) {
    return hello->header_bytes > 0 || hello->field != TYPE;
}

uint32_t vk_hellos_expected(const uint8_t *reply, size_t count) {
    static const uint8_t retry[RANDOM_BYTES] = {0xCF, 0x21, 0xAD, 0x74, 0xE5, 0x9A, 0x61, 0x11, 0xBE, 0x1D, 0x8C,
                                                0x02, 0x1E, 0x65, 0xB8, 0x91, 0xC2, 0xA2, 0x11, 0x16, 0x7A, 0xBB,
                                                0x8C, 0x5E, 0x07, 0x9E, 0x09, 0xE2, 0xC8, 0xA8, 0x33, 0x9C};
    uint8_t message[MESSAGE_HEADER_BYTES + VERSION_BYTES + RANDOM_BYTES];
    size_t filled = 0;

    /* Some servers begin with the warning unrecognized_name. */
    for (size_t at = 0; at + VK_TLS_HEADER_BYTES <= count && (reply[at] == HANDSHAKE || reply[at] == ALERT);) {
        size_t end = at + VK_TLS_HEADER_BYTES + ((size_t)reply[at + 3] << 8 | reply[at + 4]);

        for (size_t i = at + VK_TLS_HEADER_BYTES; reply[at] == HANDSHAKE && i < end && i < count; i++) {
            if (filled < sizeof message)
                message[filled++] = reply[i];
        }
        at = end;
    }
    if (filled < sizeof message || message[0] != SERVER_HELLO)
        return 0;
    return memcmp(message + MESSAGE_HEADER_BYTES + VERSION_BYTES, retry, sizeof retry) == 0 ? 2 : 1;
}
