#include "cli/image.h"

#include <string.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "cli/arguments.h"
#include "host/util.h"
#include "store/store.h"

void store_image(const char *kind, const char *name, const char *type, const char *digest, int64_t size) {
    json_t *image cc_cleanup(cc_json_decref_p) = json_object();
    char *now cc_cleanup(cc_free_p) = now_text();
    cc_json_set_text(image, "id", digest);
    cc_json_set_text(image, "name", name);
    cc_json_set_text(image, "type", type);
    cc_json_set_int(image, "size", size);
    cc_json_set_text(image, "created_at", now);
    char file[CC_SHA256_HEX_BYTES];
    cc_sha256_hex_of(name, strlen(name), file); /* names hold '/' and ':' */
    store_lock();
    store_save(kind, file, image);
    store_unlock();
}

json_t *image_resolve(const char *kind, const char *reference) {
    json_t *image = store_resolve(kind, reference);
    if (!image)
        die("image \"%s\": not found in any backend", reference);
    return image;
}

int image_inspect_in(const char *kind, struct arguments *arguments) {
    expect_words(arguments, 1, "image inspect IMAGE");
    json_t *image cc_cleanup(cc_json_decref_p) = image_resolve(kind, arguments->words[0]);
    print_json(image);
    return 0;
}

int image_inspect(struct arguments *arguments) {
    return image_inspect_in("images", arguments);
}

int image_remove(struct arguments *arguments) {
    expect_words(arguments, 1, "image rm IMAGE");
    json_t *image cc_cleanup(cc_json_decref_p) = image_resolve("images", arguments->words[0]);
    const char *name = cc_json_text(image, "name");
    char file[CC_SHA256_HEX_BYTES];
    cc_sha256_hex_of(name, strlen(name), file);
    store_delete("images", file);
    return 0;
}
