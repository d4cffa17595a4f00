#include "meta/credentials.h"

#include "base/text.h"

enum cc_code cc_credentials_lasting_error(const char *reason) {
    static const struct {
        const char *reason;
        enum cc_code code;
    } lasting[] = {{CC_CREDENTIALS_FORBIDDEN, CC_DENIED},
                   {CC_CREDENTIALS_SECRET_NOT_FOUND, CC_NOT_FOUND},
                   {CC_CREDENTIALS_INVALID_SECRET, CC_INVALID},
                   {CC_CREDENTIALS_UNSUPPORTED, CC_UNSUPPORTED}};

    for (size_t i = 0; i < CC_ARRAY_LENGTH(lasting); i++) {
        if (cc_text_equal(reason, lasting[i].reason))
            return lasting[i].code;
    }
    return CC_OK;
}
