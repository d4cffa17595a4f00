#include "sim.h"

#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"

/* Of container images only those that are built for cocoon have a kernel. A URL is a cloud image. */
static bool is_bootable(const char *ref) {
    return matches("^(https?://|ghcr\\.io/cocoonstack/cocoon/)", ref);
}

static void store_pulled(const char *kind, const char *ref) {
    char digest[CC_DIGEST_BYTES];
    cc_digest_of(ref, strlen(ref), digest);
    store_image(kind, ref, matches("^https?://", ref) ? "cloudimg" : "oci", digest, 1 << 20);
}

/* Nothing is fetched: every reference exists, unless its name says otherwise. */
int image_pull_in(const char *kind, struct arguments *arguments) {
    take_flag(arguments, "--force");
    expect_words(arguments, 1, "image pull [--force] REF");
    const char *ref = arguments->words[0];
    if (cc_text_contains(ref, "missing"))
        die("pull %s: MANIFEST_UNKNOWN: manifest unknown", ref);
    if (cc_text_equal(kind, "images") && !is_bootable(ref))
        die("pull %s: image %s missing boot files (vmlinuz/initrd.img)", ref, ref);
    fault_middle();
    store_pulled(kind, ref);
    fault_leave();
    return 0;
}

static bool is_present(const char *digest) {
    json_t *image cc_cleanup(cc_json_decref_p) = store_resolve("images", digest);
    return image != NULL;
}

void image_expect_base(const json_t *snapshot, bool pulls) {
    const char *ref = cc_text_or(cc_json_text(snapshot, "image"), ""), *digest = cc_json_text(snapshot, "image_digest");
    if (!digest || is_present(digest))
        return;
    if (pulls && is_bootable(ref))
        store_pulled("images", ref);
    if (!is_present(digest))
        die("clone VM: verify base files: base layer of %s (%s): no such file or directory", ref, digest);
}

/* NULL: neither qcow2, gzip nor tar. */
static const char *type_of(const char *head, ssize_t count) {
    enum { TAR_MAGIC_AT = 257 };
    if (count >= 4 && memcmp(head, "QFI\xfb", 4) == 0)
        return "cloudimg";
    bool is_tar = count >= TAR_MAGIC_AT + 5 && memcmp(head + TAR_MAGIC_AT, "ustar", 5) == 0;
    return is_tar || (count >= 2 && memcmp(head, "\x1f\x8b", 2) == 0) ? "oci" : NULL;
}

int image_import(struct arguments *arguments) {
    expect_words(arguments, 1, "image import NAME < IMAGE");
    struct cc_sha256 *hash = cc_sha256_new();
    char *chunk cc_cleanup(cc_free_p) = cc_xmalloc(1 << 16);
    int64_t size = 0;
    const char *type = NULL;
    for (ssize_t got; (got = read(STDIN_FILENO, chunk, 1 << 16)) > 0;) {
        if (size == 0)
            type = type_of(chunk, got);
        cc_sha256_update(hash, chunk, (size_t)got);
        size += got;
    }
    if (!type)
        die("import %s: unknown type", arguments->words[0]);
    uint8_t sum[CC_SHA256_BYTES];
    char digest[CC_DIGEST_BYTES];
    cc_sha256_final(hash, sum);
    cc_sha256_free(hash);
    cc_digest_format(sum, digest);
    fault_middle();
    store_image("images", arguments->words[0], type, digest, size);
    fault_leave();
    return 0;
}

int image_pull(struct arguments *arguments) {
    return image_pull_in("images", arguments);
}
