/* Helpers for code that reads or writes certificates with libcrypto. None yields. */
#ifndef CC_HTTP_X509_H
#define CC_HTTP_X509_H

#include <openssl/types.h>
#include <stdbool.h>

/* value has the syntax of x509v3_config(5), so outside text must be validated first. */
bool cc_x509_add_extension(X509 *certificate, X509 *issuer, int nid, const char *value);
/* Frees a memory BIO and returns its text, which the caller frees. */
char *cc_x509_take_text(BIO *bio);
/* A password callback that fails. libcrypto's default would prompt on the terminal. */
int cc_x509_no_password(char *into, int bytes, int is_writing, void *ctx);

#endif
