#include "xattrs.h"

#include <archive.h>
#include <archive_entry.h>
#include <fnmatch.h>
#include <string.h>

#include "bounds.h"
#include "pax.h"

struct xattr {
    const char *name;
    const void *value;
    size_t bytes;
};

/* The first match decides. */
static const struct {
    const char *pattern;
    bool is_kept;
} rules[] = {
    {"*[=%\n]*", false},          /* readers disagree on such a key */
    {"trusted.overlay.*", false}, /* would steer the guest's root file system */
    {"user.overlay.*", false},
    {"security.selinux", false}, /* a label of the machine that built the image */
    {"user.?*", true},
    {"trusted.?*", true},
    {"security.?*", true},
    {"system.posix_acl_access", true},
    {"system.posix_acl_default", true},
};

static bool is_kept(const struct xattr *xattr) {
    /* In the pax format, an empty value means none. */
    if (xattr->bytes == 0 || strlen(xattr->name) > CI_NAME_BYTES_MAX)
        return false;
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rules); i++)
        if (fnmatch(rules[i].pattern, xattr->name, 0) == 0)
            return rules[i].is_kept;
    return false;
}

int ci_xattrs_encode(struct archive_entry *entry, struct cc_buf *records, struct cc_err *err) {
    struct xattr sorted[CI_XATTRS_MAX], next;
    size_t count = 0;
    archive_entry_xattr_reset(entry);
    while (archive_entry_xattr_next(entry, &next.name, &next.value, &next.bytes) == ARCHIVE_OK) {
        size_t at = 0;
        while (at < count && strcmp(sorted[at].name, next.name) < 0)
            at++;
        /* libarchive lists the last record first, and that one counts. */
        if (!is_kept(&next) || (at < count && strcmp(sorted[at].name, next.name) == 0))
            continue;
        if (count == CI_XATTRS_MAX)
            return cc_err_set(err, CC_LIMIT, "more than %d extended attributes", CI_XATTRS_MAX);
        memmove(sorted + at + 1, sorted + at, (count++ - at) * sizeof next);
        sorted[at] = next;
    }
    cc_buf_clear(records);
    for (size_t i = 0; i < count; i++)
        ci_pax_record(records, "SCHILY.xattr.", sorted[i].name, sorted[i].value, sorted[i].bytes);
    return cc_buf_check(records, "the list of extended attributes", err);
}
