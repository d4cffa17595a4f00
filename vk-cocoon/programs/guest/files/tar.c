#include "files/tar.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>

#include "files/input.h"
#include "system/text.h"

#define BLOCK_BYTES 512
#define BINARY_NUMBER 0x80
#define SIZE_UNSET UINT64_MAX
enum { LONG_NAME = 'L', LONG_TARGET = 'K', PAX = 'x', PAX_GLOBAL = 'g' };

struct header {
    char name[100];
    uint8_t mode[8], uid[8], gid[8], size[12], modified[12], checksum[8];
    char type, target[100], magic[8], accounts[64];
    uint8_t major[8], minor[8];
    char prefix[155], unused[12];
};
static_assert(sizeof(struct header) == BLOCK_BYTES, "a header is one block");
static const char ZEROS[2 * BLOCK_BYTES];

static uint64_t checksum_of(struct header header) {
    uint64_t sum = 0;

    memset(header.checksum, ' ', sizeof header.checksum);
    for (size_t i = 0; i < sizeof header; i++)
        sum += ((const uint8_t *)&header)[i];
    return sum;
}

static uint64_t get_number(const uint8_t *field, size_t bytes) {
    uint64_t number = 0;

    for (size_t i = 0; i < bytes; i++) {
        if (field[0] == BINARY_NUMBER)
            number = i ? number << 8 | field[i] : 0;
        else if (field[i] >= '0' && field[i] <= '7')
            number = number << 3 | (field[i] & 7U);
    }
    return number & INT64_MAX;
}

static void put_number(uint8_t *field, size_t bytes, uint64_t number) {
    if (number >> (3 * (bytes - 1))) {
        field[0] = BINARY_NUMBER;
        for (size_t i = bytes - 1; i > 0; i--, number >>= 8)
            field[i] = (uint8_t)number;
    } else {
        for (size_t i = bytes - 1; i > 0; i--, number >>= 3)
            field[i - 1] = (uint8_t)('0' + (number & 7));
    }
}

static bool malformed(void) {
    errno = EBADMSG;
    return false;
}

/* Each record is "LENGTH KEY=VALUE\n", where the length counts all of it. */
static bool parse_pax(char *text, size_t bytes, struct cg_tar_entry *entry) {
    for (uint64_t length; bytes > 0; text += length, bytes -= length) {
        char *record = text, *value;

        if (!cg_parse_number(cg_field(&record, " "), bytes, &length) || !record || record >= text + length)
            return false;
        text[length - 1] = '\0';
        if (((value = cg_after(record, "path=")) && !cg_copy(entry->name, sizeof entry->name, value)) ||
            ((value = cg_after(record, "linkpath=")) && !cg_copy(entry->target, sizeof entry->target, value)) ||
            ((value = cg_after(record, "size=")) && !cg_parse_number(value, INT64_MAX, &entry->size)))
            return false;
    }
    return true;
}

static bool read_extension(int fd, char type, uint64_t bytes, struct cg_tar_entry *entry) {
    if (bytes > CG_TAR_EXTENSION_BYTES_MAX)
        return malformed();
    char *text CG_AUTO_FREE = cg_resize(NULL, bytes + 1);

    if (!cg_input_read_exactly(fd, text, bytes) || !cg_tar_read_padding(fd, bytes))
        return false;
    text[bytes] = '\0';
    if (type == LONG_NAME || type == LONG_TARGET)
        return cg_copy(type == LONG_NAME ? entry->name : entry->target, PATH_MAX, text) || malformed();
    return type == PAX_GLOBAL || parse_pax(text, bytes, entry) || malformed();
}

/* What an extension has set stays. */
static void decode(const struct header *header, struct cg_tar_entry *entry) {
    bool has_prefix = memcmp(header->magic, "ustar", sizeof "ustar") == 0 && header->prefix[0];

    if (!entry->name[0])
        snprintf(entry->name, sizeof entry->name, "%.155s%s%.100s", has_prefix ? header->prefix : "",
                 has_prefix ? "/" : "", header->name);
    if (!entry->target[0])
        snprintf(entry->target, sizeof entry->target, "%.100s", header->target);
    if (entry->size == SIZE_UNSET)
        entry->size = get_number(header->size, sizeof header->size);
    entry->type = (char)(header->type ? header->type : CG_TAR_FILE);
    entry->mode = get_number(header->mode, sizeof header->mode);
    entry->modified_s = get_number(header->modified, sizeof header->modified);
}

bool cg_tar_read_header(int fd, struct cg_tar_entry *ret) {
    struct header header;

    *ret = (struct cg_tar_entry){.size = SIZE_UNSET};
    while (cg_input_read_exactly(fd, &header, sizeof header)) {
        if (memcmp(&header, ZEROS, sizeof header) == 0)
            return true;
        if (checksum_of(header) != get_number(header.checksum, sizeof header.checksum))
            return malformed();
        if (header.type != LONG_NAME && header.type != LONG_TARGET && header.type != PAX && header.type != PAX_GLOBAL) {
            decode(&header, ret);
            return true;
        }
        if (!read_extension(fd, header.type, get_number(header.size, sizeof header.size), ret))
            break;
    }
    return false;
}

bool cg_tar_read_padding(int fd, uint64_t size) {
    char padding[BLOCK_BYTES];

    return cg_input_read_exactly(fd, padding, -size % BLOCK_BYTES);
}

bool cg_tar_write_content(FILE *to, const void *data, size_t bytes) {
    return fwrite(data, 1, bytes, to) == bytes;
}

static bool write_block(FILE *to, const struct cg_tar_entry *entry, char type, uint64_t size) {
    struct header header = {.type = type, .magic = "ustar  "};

    memcpy(header.name, entry->name, strnlen(entry->name, sizeof header.name));
    memcpy(header.target, entry->target, strnlen(entry->target, sizeof header.target));
    put_number(header.mode, sizeof header.mode, entry->mode);
    put_number(header.uid, sizeof header.uid, entry->uid);
    put_number(header.gid, sizeof header.gid, entry->gid);
    put_number(header.size, sizeof header.size, size);
    put_number(header.modified, sizeof header.modified, entry->modified_s);
    if (type == CG_TAR_CHARACTER_DEVICE || type == CG_TAR_BLOCK_DEVICE) {
        put_number(header.major, sizeof header.major, entry->major);
        put_number(header.minor, sizeof header.minor, entry->minor);
    }
    put_number(header.checksum, sizeof header.checksum, checksum_of(header));
    return cg_tar_write_content(to, &header, sizeof header);
}

static bool write_if_long(FILE *to, const struct cg_tar_entry *entry, char type, const char *text) {
    size_t bytes = strlen(text) + 1;

    return bytes <= sizeof((struct header *)NULL)->name ||
           (write_block(to, entry, type, bytes) && cg_tar_write_content(to, text, bytes) &&
            cg_tar_write_padding(to, bytes));
}

bool cg_tar_write_header(FILE *to, const struct cg_tar_entry *entry) {
    return write_if_long(to, entry, LONG_NAME, entry->name) && write_if_long(to, entry, LONG_TARGET, entry->target) &&
           write_block(to, entry, entry->type, entry->size);
}

bool cg_tar_write_records(FILE *to, const char *records, size_t bytes) {
    return write_block(to, &(struct cg_tar_entry){.name = "PaxHeader"}, PAX, bytes) &&
           cg_tar_write_content(to, records, bytes) && cg_tar_write_padding(to, bytes);
}

bool cg_tar_write_padding(FILE *to, uint64_t size) {
    return cg_tar_write_content(to, ZEROS, -size % BLOCK_BYTES);
}

bool cg_tar_write_end(FILE *to) {
    return cg_tar_write_content(to, ZEROS, sizeof ZEROS) && fflush(to) == 0;
}
