/* Stops the build with a clear message when a library is too old.
 * No C library but glibc works. No minimum is known for the libraries that are not named here; Debian 12's are tested.
 */
#include <curl/curlver.h>
#include <features.h>
#include <mbedtls/version.h>
#include <openssl/opensslv.h>
#include <zstd.h>
#if __has_include(<llhttp.h>)
#include <llhttp.h>
#endif

/* ucontext, sigabbrev_np */
#if !defined(__GLIBC__) || (__GLIBC__ == 2 && __GLIBC_MINOR__ < 32)
#error "cocoon needs glibc 2.32 or later; see docs/reference/local.md#building-cocoon"
#endif

/* CURLOPT_QUICK_EXIT */
#if LIBCURL_VERSION_NUM < 0x075700
#error "cocoon needs libcurl 7.87 or later; see docs/reference/local.md#building-cocoon"
#endif

/* EVP_EC_gen */
#if OPENSSL_VERSION_NUMBER < 0x30000000
#error "cocoon needs OpenSSL 3.0 or later; see docs/reference/local.md#building-cocoon"
#endif

/* ZSTD_compressStream2 */
#if ZSTD_VERSION_NUMBER < 10400
#error "cocoon needs libzstd 1.4 or later; see docs/reference/local.md#building-cocoon"
#endif

/* The oldest release whose known flaws http/server_parse.c is tested against. */
#if !defined(LLHTTP_VERSION_MAJOR) || LLHTTP_VERSION_MAJOR * 100 + LLHTTP_VERSION_MINOR < 801
#error "cocoon needs llhttp 8.1 or later; see docs/reference/local.md#building-cocoon"
#endif

/* With TLS 1.3, releases before 3.6.1 trust a client certificate that is not meant for clients (CVE-2024-45159).
 * Version 4 has another API. */
#if !(MBEDTLS_VERSION_NUMBER >= 0x021C0000 && MBEDTLS_VERSION_NUMBER < 0x03000000) &&                                  \
    !(MBEDTLS_VERSION_NUMBER >= 0x03060100 && MBEDTLS_VERSION_NUMBER < 0x04000000)
#error "cocoon needs mbedTLS 2.28, or 3.6.1 or a later 3.6; see docs/reference/local.md#building-cocoon"
#endif
