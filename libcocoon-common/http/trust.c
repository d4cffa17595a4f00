#include "http/trust.h"

#include <dirent.h>
#include <fcntl.h>
#include <limits.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>
#include <uthash.h>

#include "base/alloc.h"
#include "base/buf.h"
#include "base/codec.h"
#include "base/file.h"
#include "base/text.h"

#define HASH_DIGITS 8

static const char *const known_files[] = {
    "/etc/ssl/certs/ca-certificates.crt",                /* Debian, Alpine */
    "/etc/pki/tls/certs/ca-bundle.crt",                  /* Fedora, RHEL 6 */
    "/etc/ssl/ca-bundle.pem",                            /* openSUSE */
    "/etc/pki/tls/cacert.pem",                           /* OpenELEC */
    "/etc/pki/ca-trust/extracted/pem/tls-ca-bundle.pem", /* RHEL 7 */
    "/etc/ssl/cert.pem",                                 /* Alpine */
};
static const char known_directories[] = "/etc/ssl/certs:/etc/pki/tls/certs";
static const char block_begin[] = "-----BEGIN CERTIFICATE-----";
static const char block_end[] = "-----END CERTIFICATE-----";

static const char *system_getenv(void *ctx, const char *name) {
    (void)ctx;
    return getenv(name);
}

struct known {
    uint8_t hash[CC_SHA256_BYTES];
    UT_hash_handle hh;
};

struct collection {
    struct cc_buf pem;
    struct known *known; /* certificates in pem: most directories hold what the bundle holds */
};

static bool is_new(struct collection *collection, const char *block, size_t bytes) {
    struct known *known = NULL;
    uint8_t hash[CC_SHA256_BYTES];
    cc_sha256_of(block, bytes, hash);
    HASH_FIND(hh, collection->known, hash, sizeof hash, known);
    if (known)
        return false;
    known = CC_NEW(struct known);
    memcpy(known->hash, hash, sizeof hash);
    HASH_ADD(hh, collection->known, hash, sizeof known->hash, known);
    return true;
}

static void collection_done(struct collection *collection) {
    struct known *known, *next;
    HASH_ITER (hh, collection->known, known, next) {
        /* NOLINTNEXTLINE(clang-analyzer-unix.Malloc): the next one was read before this one is freed */
        HASH_DEL(collection->known, known);
        free(known);
    }
    cc_buf_done(&collection->pem);
}

/* Appends the certificates of `text` that the collection does not hold yet; true when there was one. */
static bool add_certificates(struct collection *collection, const char *text) {
    bool added = false;
    for (const char *at = strstr(text, block_begin); at; at = strstr(at, block_begin)) {
        const char *end = strstr(at, block_end);
        if (!end)
            break;
        end += sizeof block_end - 1;
        size_t bytes = (size_t)(end - at);
        if (is_new(collection, at, bytes) && cc_buf_append(&collection->pem, at, bytes) == 0 &&
            cc_buf_putc(&collection->pem, '\n') == 0)
            added = true;
        at = end;
    }
    return added;
}

static bool add_file(struct collection *collection, const char *path, bool *ret_added) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    cc_buf_init(&text, CC_TRUST_BYTES_MAX);
    if (cc_file_read(path, &text, NULL) != 0)
        return false;
    *ret_added = add_certificates(collection, text.data);
    return true;
}

/* The hash links that OpenSSL keeps in such directories name their neighbours a second time. */
static bool is_link_to_neighbour(const char *path) {
    char target[PATH_MAX];
    ssize_t length = readlink(path, target, sizeof target - 1);
    return length > 0 && !memchr(target, '/', (size_t)length);
}

static bool add_directory(struct collection *collection, const char *path, const char *skip) {
    DIR *directory = opendir(path);
    if (!directory)
        return false;
    bool any = false;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        char *file cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", path, entry->d_name);
        bool added = false;
        if (entry->d_name[0] == '.' || is_link_to_neighbour(file) || cc_text_equal(file, skip))
            continue;
        if (add_file(collection, file, &added))
            any = any || added;
    }
    closedir(directory);
    return any;
}

/* Eight hexadecimal digits, a dot and a number. */
static bool is_hash_name(const char *name) {
    return strspn(name, "0123456789abcdef") == HASH_DIGITS && name[HASH_DIGITS] == '.' &&
           name[HASH_DIGITS + 1] >= '0' && name[HASH_DIGITS + 1] <= '9';
}

/* OpenSSL finds a file by the name of its first certificate only. */
static bool add_single_certificate(struct collection *collection, const char *path) {
    struct cc_buf text cc_cleanup(cc_buf_done);
    cc_buf_init(&text, CC_TRUST_BYTES_MAX);
    if (cc_file_read(path, &text, NULL) != 0)
        return true;
    const char *first = strstr(text.data, "-----BEGIN ");
    add_certificates(collection, text.data);
    return first && cc_text_starts_with(first, block_begin) && !strstr(first + 1, "-----BEGIN ");
}

/* `all` includes what that directory holds, so equal counts mean equal roots. */
static bool is_hashed_copy(const struct collection *all, const char *path) {
    struct collection hashed cc_cleanup(collection_done) = {0};
    DIR *directory = opendir(path);
    bool is_usable = directory != NULL;
    cc_buf_init(&hashed.pem, CC_TRUST_BYTES_MAX);
    for (const struct dirent *entry; is_usable && (entry = readdir(directory)) != NULL;) {
        char *file cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", path, entry->d_name);
        is_usable = !is_hash_name(entry->d_name) || add_single_certificate(&hashed, file);
    }
    if (directory)
        closedir(directory);
    return is_usable && all->known && HASH_COUNT(hashed.known) == HASH_COUNT(all->known);
}

/* The next item of a list that is separated by ':'; the caller frees it. */
static char *take_path(const char **list) {
    size_t bytes = strcspn(*list, ":");
    char *path = cc_xstrndup(*list, bytes);
    *list += bytes + ((*list)[bytes] == ':');
    return path;
}

static void publish_pem(struct cc_trust *trust) {
    int fd = memfd_create("trusted-roots", MFD_CLOEXEC);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("/proc/self/fd/%d", fd);
    if (fd < 0 || write(fd, trust->pem, trust->pem_bytes) != (ssize_t)trust->pem_bytes || access(path, R_OK) != 0) {
        cc_fd_close_p(&fd);
        return;
    }
    trust->pem_path = cc_take(path);
    trust->pem_fd = fd;
}

void cc_trust_load(struct cc_trust *trust, const char *(*getenv_fn)(void *ctx, const char *name), void *ctx) {
    if (!getenv_fn)
        getenv_fn = system_getenv;
    *trust = (struct cc_trust){0};
    struct collection collection cc_cleanup(collection_done) = {0};
    cc_buf_init(&collection.pem, CC_TRUST_BYTES_MAX);
    const char *file_override = getenv_fn(ctx, "SSL_CERT_FILE");
    const char *bundle = NULL;
    bool added;
    if (!cc_text_is_empty(file_override)) {
        bundle = add_file(&collection, file_override, &added) ? file_override : NULL;
    } else {
        for (size_t i = 0; i < CC_ARRAY_LENGTH(known_files) && !bundle; i++)
            bundle = add_file(&collection, known_files[i], &added) ? known_files[i] : NULL;
    }
    const char *directories = cc_text_or(getenv_fn(ctx, "SSL_CERT_DIR"), known_directories);
    bool extra = false;
    for (const char *rest = directories; *rest;) {
        char *path cc_cleanup(cc_free_p) = take_path(&rest);
        extra = add_directory(&collection, path, bundle) || extra;
    }
    for (const char *rest = directories; *rest && !trust->directory;) {
        char *path cc_cleanup(cc_free_p) = take_path(&rest);
        if (is_hashed_copy(&collection, path))
            trust->directory = cc_take(path);
    }
    /* One file alone is handed over by name: libcurl then parses it once for all connections. */
    if (bundle && !extra) {
        trust->file = cc_xstrdup(bundle);
        return;
    }
    trust->pem_bytes = collection.pem.len;
    trust->pem = collection.pem.len > 0 ? cc_buf_steal(&collection.pem) : NULL;
    if (trust->pem)
        publish_pem(trust);
}

void cc_trust_from_pem(struct cc_trust *trust, const char *pem) {
    *trust = (struct cc_trust){.pem = cc_xstrdup(pem), .pem_bytes = strlen(pem)};
    publish_pem(trust);
}

void cc_trust_done(struct cc_trust *trust) {
    if (trust->pem_path)
        cc_fd_close(trust->pem_fd);
    cc_free_p(&trust->pem_path);
    cc_free_p(&trust->directory);
    cc_free_p(&trust->file);
    cc_free_p(&trust->pem);
    trust->pem_bytes = 0;
}
