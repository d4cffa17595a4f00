#include "network/http_probe.h"

#include <arpa/inet.h>
#include <string.h>

#include "aio/fiber.h"
#include "base/alloc.h"
#include "http/client.h"

/* The client lasts for one request, so no connection is kept to an address that may pass to another guest. */
CC_YIELDS static int fetch_status(const struct cc_http_request *request, int *ret, struct cc_err *err) {
    /* Servers recognize probes by this prefix. */
    struct cc_http_client_options options = {
        .tls.insecure = true, .user_agent = "kube-probe/vk-cocoon", .proxy_url = ""};
    struct cc_http_client *client = cc_http_client_new(cc_loop_current(), &options);
    struct cc_http_response *response = NULL;
    int rc = cc_http_open(client, request, &response, err);

    if (rc == 0)
        *ret = cc_http_status(response);
    cc_http_response_close(response);
    cc_http_client_free(client);
    return rc;
}

int vk_http_probe(const char *ip, const struct cc_readiness_probe *probe, struct cc_err *err) {
    struct cc_http_header headers[CC_PROBE_HEADERS_MAX];
    bool is_ipv6 = strchr(ip, ':') != NULL;
    struct in6_addr address;
    int status = 0;

    if (inet_pton(is_ipv6 ? AF_INET6 : AF_INET, ip, &address) != 1)
        return cc_err_set(err, CC_INVALID, "the guest's address is not an IP address");
    char *url cc_cleanup(cc_free_p) = cc_xasprintf(is_ipv6 ? "%s://[%s]:%d%s" : "%s://%s:%d%s",
                                                   probe->is_https ? "https" : "http", ip, probe->port, probe->target);

    for (size_t i = 0; i < probe->header_count; i++)
        headers[i] = (struct cc_http_header){probe->headers[i].key, probe->headers[i].value};
    struct cc_http_request request = {
        .method = "GET", .url = url, .headers = headers, .header_count = probe->header_count};
    int rc = fetch_status(&request, &status, err);

    if (rc != 0)
        return cc_err_set(err, rc, "GET %.200s: %s", url,
                          rc == CC_UNAVAILABLE ? "could not connect" : "no valid response");
    return status >= 200 && status < 400 ? 0 : cc_err_set(err, CC_PROTOCOL, "GET %.200s: status %d", url, status);
}
