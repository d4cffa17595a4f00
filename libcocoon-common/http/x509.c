#include "http/x509.h"

#include <openssl/x509v3.h>

#include "base/alloc.h"

bool cc_x509_add_extension(X509 *certificate, X509 *issuer, int nid, const char *value) {
    X509V3_CTX context;

    X509V3_set_ctx_nodb(&context);
    X509V3_set_ctx(&context, issuer, certificate, NULL, NULL, 0);
    X509_EXTENSION *extension = X509V3_EXT_conf_nid(NULL, &context, nid, value);
    bool is_added = extension && X509_add_ext(certificate, extension, -1) == 1;

    X509_EXTENSION_free(extension);
    return is_added;
}

char *cc_x509_take_text(BIO *bio) {
    char *data = NULL;
    long count = BIO_get_mem_data(bio, &data);
    char *text = count > 0 ? cc_xstrndup(data, (size_t)count) : cc_xstrdup("");

    BIO_free(bio);
    return text;
}

int cc_x509_no_password(char *into, int bytes, int is_writing, void *ctx) {
    (void)into, (void)bytes, (void)is_writing, (void)ctx;
    return -1;
}
