#include "http/tls_server.h"

#include "base/alloc.h"
#include "http/tls_internal.h"

struct cc_tls_server {
    struct cc_tls_context *context; /* NULL before the first pair. It is never changed, only replaced */
    char *certificate, *key, *authorities;
};

static void replace(char **text, const char *value) {
    char *copy = value ? cc_xstrdup(value) : NULL;
    free(*text);
    *text = copy;
}

/* Changes nothing if it fails. Without a certificate, it only checks and keeps the authorities. */
static int configure(struct cc_tls_server *tls, const char *certificate, const char *key, const char *authorities,
                     struct cc_err *err) {
    struct cc_tls_context *context = NULL;
    int rc = cc_tls_context_new(certificate, key, authorities, &context, err);

    if (rc != 0)
        return rc;
    cc_tls_context_unref(certificate ? tls->context : context);
    if (certificate)
        tls->context = context;
    replace(&tls->certificate, certificate);
    replace(&tls->key, key);
    replace(&tls->authorities, authorities);
    return 0;
}

struct cc_tls_server *cc_tls_server_new(void) {
    return CC_NEW(struct cc_tls_server);
}

void cc_tls_server_free(struct cc_tls_server *tls) {
    if (!tls)
        return;
    cc_tls_context_unref(tls->context);
    free(tls->certificate);
    free(tls->key);
    free(tls->authorities);
    free(tls);
}

int cc_tls_server_set_pair(struct cc_tls_server *tls, const char *certificate, const char *key, struct cc_err *err) {
    return configure(tls, certificate, key, tls->authorities, err);
}

int cc_tls_server_set_client_authorities(struct cc_tls_server *tls, const char *bundle, struct cc_err *err) {
    return configure(tls, tls->certificate, tls->key, bundle, err);
}

struct cc_tls_context *cc_tls_server_context(const struct cc_tls_server *tls) {
    return tls->context;
}

static int stream_open(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer, struct cc_err *err) {
    const struct cc_tls_server *tls = ctx;

    if (!tls->context)
        return cc_err_set(err, CC_UNAVAILABLE, "there is no serving certificate");
    return cc_tls_stream_open(tls->context, fd, ret_stream, ret_peer, err);
}

struct cc_http_security cc_tls_server_port(struct cc_tls_server *tls) {
    return (struct cc_http_security){
        .open = stream_open,
        .read = cc_tls_stream_read,
        .write = cc_tls_stream_write,
        .finish = cc_tls_stream_finish,
        .close = cc_tls_stream_close,
        .ctx = tls,
    };
}
