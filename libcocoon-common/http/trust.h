/* The system's trusted roots as Go finds them: the file SSL_CERT_FILE or the first known bundle that can
 * be read, and all files of the directories in SSL_CERT_DIR (separated by ':') or of the known ones. */
#ifndef CC_HTTP_TRUST_H
#define CC_HTTP_TRUST_H

#include <stddef.h>

#include "base/attributes.h"

struct cc_trust {
    char *file; /* owned; all roots are in this file; NULL = see pem */
    char *pem;  /* owned; the roots' PEM texts; NULL when `file` is set or there are no roots at all */
    size_t pem_bytes;
    /* Owned; a file in memory with `pem`, or NULL. libcurl parses a file once, and a text for each connection. */
    char *pem_path;
    int pem_fd; /* of that file */
    /* Owned; NULL, or one of the directories if it has exactly these roots under OpenSSL's hash names. From there only
     * the root that a server needs is parsed, instead of more than a hundred. */
    char *directory;
};
#define CC_TRUST_BYTES_MAX ((size_t)16 * 1024 * 1024) /* of all files together; what is beyond is not trusted */

/* Reads some hundred small files, blocking. getenv_fn NULL = getenv(3). */
void cc_trust_load(struct cc_trust *trust, const char *(*getenv_fn)(void *ctx, const char *name), void *ctx);
/* Exactly these roots instead of the system's. Copies the text. */
void cc_trust_from_pem(struct cc_trust *trust, const char *pem);
void cc_trust_done(struct cc_trust *trust);

#endif
