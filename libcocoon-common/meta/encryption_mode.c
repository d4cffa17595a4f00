#include "meta/encryption_mode.h"

#include "base/text.h"

const struct cc_kube_resource cc_key_resource = {
    .api_version = "v1", .kind = "Secret", .plural = "secrets", .namespaced = true};
const struct cc_kube_resource cc_current_key_resource = {
    .api_version = "v1", .kind = "ConfigMap", .plural = "configmaps", .namespaced = true};

int cc_encryption_mode_parse(const char *text, enum cc_encryption_mode *ret, struct cc_err *err) {
    static const char *const names[] = {"Off", "DecryptOnly", "Encrypt"};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(names); i++) {
        if (cc_text_equal(cc_text_or(text, "Off"), names[i])) {
            *ret = (enum cc_encryption_mode)i;
            return 0;
        }
    }
    return cc_err_set(err, CC_INVALID, "SNAPSHOT_ENCRYPTION=\"%s\": must be Off, Encrypt or DecryptOnly", text);
}
