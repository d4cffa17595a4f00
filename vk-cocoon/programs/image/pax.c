#include "pax.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "base/assert.h"
#include "bounds.h"

#define RECORDS_BYTES_MAX (CI_XATTR_BYTES_MAX + 3 * CI_PATH_BYTES)

struct header {
    char name[100], mode[8], uid[8], gid[8], size[12], mtime[12], checksum[8], type, target[100];
    char magic[6], version[2], owner_names[64], major[8], minor[8], unused[167];
};
static_assert(sizeof(struct header) == CI_TAR_BLOCK_BYTES, "a ustar header is one block");

#define FIELD(name) (name), sizeof(name)

void ci_pax_record(struct cc_buf *records, const char *prefix, const char *key, const void *value, size_t count) {
    /* The length counts its own digits. */
    size_t length = strlen(prefix) + strlen(key) + count + strlen(" =\n");
    for (size_t power = 1; power <= length; power *= 10)
        length++;
    cc_buf_printf(records, "%zu %s%s=", length, prefix, key);
    cc_buf_append(records, value, count);
    cc_buf_putc(records, '\n');
}

/* Whether the value fits. */
static bool set_octal(char *field, size_t width, int64_t value) {
    field[width - 1] = '\0';
    for (size_t i = width - 1; i-- > 0; value >>= 3)
        field[i] = (char)('0' + (value & 7));
    return value == 0;
}

static void set_number(char *field, size_t width, const char *key, int64_t value, struct cc_buf *records) {
    char text[24];
    if (!set_octal(field, width, value))
        ci_pax_record(records, "", key, text, (size_t)snprintf(text, sizeof text, "%" PRId64, value));
}

static void set_text(char *field, size_t width, const char *key, const char *value, struct cc_buf *records) {
    size_t length = strlen(value);
    if (length >= width) {
        ci_pax_record(records, "", key, value, length);
        value = key; /* a shortened name could end in a slash, which some readers take for a directory */
    }
    memcpy(field, value, strlen(value) + 1);
}

/* What does not fit into the header goes to `records`. */
static struct header header_of(const struct ci_entry *entry, struct cc_buf *records) {
    const struct ci_attributes *attributes = &entry->attributes;
    struct header header = {.type = (char)entry->type, .magic = "ustar", .version = {'0', '0'}};
    set_text(FIELD(header.name), "path", *entry->path ? entry->path : "./", records);
    set_text(FIELD(header.target), "linkpath", entry->target ? entry->target : "", records);
    set_number(FIELD(header.uid), "uid", attributes->uid, records);
    set_number(FIELD(header.gid), "gid", attributes->gid, records);
    set_number(FIELD(header.size), "size", entry->size, records);
    set_octal(FIELD(header.mode), attributes->mode);
    set_octal(FIELD(header.major), entry->major);
    set_octal(FIELD(header.minor), entry->minor);
    if (!set_octal(FIELD(header.mtime), attributes->seconds) || attributes->nanoseconds) {
        char text[40];
        int length = snprintf(text, sizeof text, "%" PRId64 ".%09u", attributes->seconds, attributes->nanoseconds);
        ci_pax_record(records, "", "mtime", text, (size_t)length);
    }
    if (attributes->xattr_bytes)
        cc_buf_append(records, attributes->xattrs, attributes->xattr_bytes);
    return header;
}

static int write_header(struct ci_output *output, struct header *header, struct cc_err *err) {
    memset(header->checksum, ' ', sizeof header->checksum);
    uint32_t sum = 0;
    for (size_t i = 0; i < sizeof *header; i++)
        sum += ((const uint8_t *)header)[i];
    set_octal(header->checksum, sizeof header->checksum - 1, sum);
    int rc = ci_output_align(output, CI_TAR_BLOCK_BYTES, err);
    return rc < 0 ? rc : ci_output_write(output, header, sizeof *header, err);
}

static int write_records(struct ci_output *output, struct cc_buf *records, struct cc_err *err) {
    struct header header = header_of(&(struct ci_entry){.path = "PaxHeader", .size = (int64_t)records->len}, records);
    header.type = 'x';
    int rc = write_header(output, &header, err);
    return rc < 0 ? rc : ci_output_write(output, records->data, records->len, err);
}

int ci_pax_begin(struct ci_output *output, const struct ci_entry *entry, struct cc_err *err) {
    struct cc_buf records cc_cleanup(cc_buf_done);
    cc_buf_init(&records, RECORDS_BYTES_MAX);
    struct header header = header_of(entry, &records);
    cc_assert(!records.overflown);
    int rc = records.len ? write_records(output, &records, err) : 0;
    return rc < 0 ? rc : write_header(output, &header, err);
}

int ci_pax_end(struct ci_output *output, struct cc_err *err) {
    int rc = ci_output_align(output, CI_TAR_BLOCK_BYTES, err);
    return rc < 0 ? rc : ci_output_zeros(output, 2 * CI_TAR_BLOCK_BYTES, err);
}
