/* Whatever the one-pass reader accepts, jansson accepts too, and makes the same tree of. */
#include <string.h>

#include "base/json.h"
#include "fuzz/fuzz.h"
#include "kube/reader.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const char skipped[] = "\"managedFields\":[";
    static const struct cc_kube_unread unread[] = {{"spec", NULL}, {NULL, NULL}};
    json_t *whole cc_cleanup(cc_json_decref_p) = cc_kube_read((const char *)data, size, NULL);
    json_t *part cc_cleanup(cc_json_decref_p) = cc_kube_read((const char *)data, size, unread);
    json_t *expected cc_cleanup(cc_json_decref_p) = NULL;

    if (!whole || memmem(data, size, skipped, strlen(skipped)))
        return 0;
    expected = json_loadb((const char *)data, size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
    fuzz_require(json_equal(whole, expected) && part);
    if (json_is_object(expected)) {
        json_object_del(expected, "spec");
        fuzz_require(json_equal(part, expected));
    }
    return 0;
}
