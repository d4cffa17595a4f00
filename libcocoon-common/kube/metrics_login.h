/* /metrics for those who may `get` that path in the cluster. It is for metrics that name the objects of tenants. */
#ifndef CC_KUBE_METRICS_LOGIN_H
#define CC_KUBE_METRICS_LOGIN_H

#include "http/server.h"
#include "http/tls_server.h"
#include "kube/client.h"
#include "obs/metrics.h"

/* All are borrowed, and must outlive the server. */
struct cc_metrics_login_options {
    const struct cc_kube *kube;
    struct cc_metrics *metrics;
    struct cc_tls_server *tls; /* NULL = a self-signed certificate */
};

struct cc_metrics_login;
/* Adds GET /metrics to a server that does not listen yet, and lets it speak TLS beside clear text, which probes keep
 * using. In clear text, /metrics answers only on loopback, and otherwise with 400, so that no scraper works while it
 * shows its token to the network. Its other refusals are those of cc_logins_check. */
struct cc_metrics_login *cc_metrics_login_new(struct cc_http_server *server,
                                              const struct cc_metrics_login_options *options);
/* After the server has been freed. NULL is fine. */
void cc_metrics_login_free(struct cc_metrics_login *login);

#endif
