#include "files/mount_table.h"

#include <string.h>
#include <sys/sysmacros.h>

#include "system/text.h"

static bool is_octal(char digit, char highest) {
    return digit >= '0' && digit <= highest;
}

/* The kernel writes blanks and backslashes as a backslash and three octal digits. */
static const char *unescape(char *text) {
    char *to = text;

    for (const char *from = text; *from; to++) {
        if (from[0] == '\\' && is_octal(from[1], '1') && is_octal(from[2], '7') && is_octal(from[3], '7')) {
            *to = (char)((from[1] - '0') << 6 | (from[2] - '0') << 3 | (from[3] - '0'));
            from += 4;
        } else {
            *to = *from++;
        }
    }
    *to = '\0';
    return text;
}

bool cg_mount_line_parse(char *line, struct cg_mount_line *ret) {
    uint64_t major, minor;

    cg_field(&line, " ");
    cg_field(&line, " ");
    if (!cg_parse_number(cg_field(&line, ":"), UINT32_MAX, &major) ||
        !cg_parse_number(cg_field(&line, " "), UINT32_MAX, &minor))
        return false;
    char *source = cg_field(&line, " "), *point = cg_field(&line, " ");

    if (!line || point[0] != '/')
        return false;
    *ret = (struct cg_mount_line){makedev((unsigned)major, (unsigned)minor), unescape(source), unescape(point)};
    return true;
}
