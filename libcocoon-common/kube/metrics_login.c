#include "kube/metrics_login.h"

#include "aio/loop.h"
#include "base/alloc.h"
#include "base/text.h"
#include "kube/login.h"
#include "obs/health.h"
#include "obs/log.h"

#define CLOCK_MARGIN_S 86400

struct cc_metrics_login {
    struct cc_kube kube;
    struct cc_logins *logins;
    struct cc_metrics *metrics;
    struct cc_tls_server *own_tls;
    bool has_own_pair;
};

static bool is_loopback(const char *address) {
    return cc_text_starts_with(address, "127.") || cc_text_equal(address, "::1");
}

CC_YIELDS static void serve(void *ctx, const struct cc_http_server_request *request,
                            struct cc_http_server_response *response) {
    static const struct cc_login_right right = {.verb = "get", .path = "/metrics"};
    const struct cc_metrics_login *login = ctx;
    char *user cc_cleanup(cc_free_p) = nullptr;
    struct cc_err err = {0};

    if (!request->is_encrypted && !is_loopback(request->peer)) {
        response->status = 400;
        cc_buf_puts(&response->body, "metrics need HTTPS on this port, and a token that may get /metrics\n");
        return;
    }
    response->status = cc_logins_check(login->logins, request, &right, 1, &user, &err);
    if (response->status == 200) {
        cc_http_server_admit(response);
        cc_metrics_respond(login->metrics, response);
        return;
    }
    if (response->status == 500 && err.code != CC_CANCELED)
        cc_log_warn("a request for the metrics could not be reviewed", CC_KV("peer", request->peer),
                    CC_KV("error", err.msg));
    cc_buf_printf(&response->body, "%s\n", err.msg);
    cc_http_server_close(response);
}

/* The pair is made for the first client, so that it costs the daemon's start nothing. */
CC_YIELDS static int open_self_signed(void *ctx, int fd, void **ret_stream, const struct cc_tls_peer **ret_peer,
                                      struct cc_err *err) {
    struct cc_metrics_login *login = ctx;
    struct cc_http_security tls = cc_tls_server_port(login->own_tls);

    if (!login->has_own_pair) {
        struct cc_tls_pair pair;
        struct cc_err cause = {0};

        login->has_own_pair =
            cc_tls_self_signed("metrics", "", cc_now_wall().ns / CC_NS_PER_S - CLOCK_MARGIN_S, &pair, &cause) == 0 &&
            cc_tls_server_set_pair(login->own_tls, pair.certificate, pair.key, &cause) == 0;
        cc_tls_pair_done(&pair);
        if (!login->has_own_pair)
            cc_log_warn("the metrics have no certificate", CC_KV("error", cause.msg));
    }
    return tls.open(tls.ctx, fd, ret_stream, ret_peer, err);
}

struct cc_metrics_login *cc_metrics_login_new(struct cc_http_server *server,
                                              const struct cc_metrics_login_options *options) {
    struct cc_metrics_login *login = CC_NEW(struct cc_metrics_login);
    struct cc_http_security security = cc_tls_server_port(options->tls);

    *login = (struct cc_metrics_login){.kube = *options->kube, .metrics = options->metrics};
    login->kube.requests_total = nullptr; /* reading the metrics does not change them */
    login->logins = cc_logins_new(&login->kube);
    if (!options->tls) {
        login->own_tls = cc_tls_server_new();
        security.open = open_self_signed;
        security.ctx = login;
    }
    security.is_optional = true;
    cc_http_server_secure(server, &security);
    cc_http_server_route(server, nullptr, "/metrics", serve, login);
    return login;
}

void cc_metrics_login_free(struct cc_metrics_login *login) {
    if (!login)
        return;
    cc_logins_free(login->logins);
    cc_tls_server_free(login->own_tls);
    free(login);
}
