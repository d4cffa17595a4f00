/* The first bytes of a TLS client. It is limited to ChaCha20 only if it names that suite, and more bytes never undo
 * that. */
#include <string.h>

#include "fuzz/fuzz.h"
#include "http/tls_internal.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    static const struct cc_tls_context context;
    const mbedtls_ssl_config *chosen = cc_tls_context_config(&context, data, size);

    fuzz_require(chosen == &context.config || (chosen == &context.chacha_config && memmem(data, size, "\x13\x03", 2)));
    fuzz_require(chosen == &context.chacha_config || cc_tls_context_config(&context, data, size / 2) == chosen);
    return 0;
}
