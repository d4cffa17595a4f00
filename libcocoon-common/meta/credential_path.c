#include "meta/credential_path.h"

#include <string.h>
#include <strings.h>

#include "base/attributes.h"
#include "base/text.h"

#define CHARACTERS "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-._~!+:=@/%"

static bool is_allowed_escape(const char *text) {
    static const char *const escapes[] = {"%20", "%21", "%2B", "%2C", "%3A", "%3D", "%40"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(escapes); i++) {
        if (strncasecmp(text, escapes[i], strlen(escapes[i])) == 0)
            return true;
    }
    return false;
}

/* Some servers trim a segment's dots and spaces. */
static bool has_ambiguous_segment(const char *path) {
    return strstr(path, "//") || strstr(path, "/..") || strstr(path, "/%20") || strstr(path, "./") ||
           strstr(path, "%20/") || cc_text_ends_with(path, ".") || cc_text_ends_with(path, "%20");
}

const char *cc_credential_path_problem(const char *path) {
    const char *other = path + strspn(path, CHARACTERS);

    if (*other == '?' || *other == '#')
        return "has a query or a fragment";
    if (*other == '*' && !cc_text_equal(other - 1, "/*"))
        return "has a * that is not its whole last segment";
    if (*other && *other != '*')
        return "has a character other than ASCII letters, digits and -._~!+:=@/";
    for (const char *at = strchr(path, '%'); at; at = strchr(at + 1, '%')) {
        if (!is_allowed_escape(at))
            return "percent-encodes a character other than a space and !+,:=@";
    }
    return has_ambiguous_segment(path) ? "has an empty segment, or one with dots or a space at its start or end" : NULL;
}
