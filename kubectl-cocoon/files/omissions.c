#include "files/omissions.h"

#include "base/alloc.h"
#include "view/output.h"

static void print(FILE *out, const char *level, const char *path, const char *cause) {
    char *line cc_cleanup(cc_free_p) = cc_xasprintf("%s: %s is not copied: %s", level, path, cause);

    kc_print_inline(out, line);
    fputc('\n', out);
}

void kc_omissions_skip(const struct kc_omissions *omissions, const char *path, const char *reason) {
    print(omissions->out, "warning", path, reason);
}

void kc_omissions_fail(struct kc_omissions *omissions, const char *path, const char *cause) {
    print(omissions->out, "error", path, cause);
    omissions->failures++;
}
