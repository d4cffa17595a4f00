/* A server's response to the handshake of a WebSocket, up to a NUL. Its first "%s" stands for the right
 * Sec-WebSocket-Accept, without which no upgrade succeeds. The body is never more than the server has sent. */
#include <string.h>
#include <unistd.h>

#include "base/alloc.h"
#include "base/text.h"
#include "fuzz/fuzz.h"
#include "http/client.h"
#include "http/websocket.h"
#include "support/fake_http.h"
#include "support/fiber_test.h"

struct exchange {
    const char *input, *path;
    char *sent;
};

static void respond(void *ctx, const struct fake_http_request *request, struct fake_http_reply *reply) {
    struct exchange *exchange = ctx;
    char *key cc_cleanup(cc_free_p) = fake_http_request_header(request, "Sec-WebSocket-Key");
    char *accept cc_cleanup(cc_free_p) = cc_websocket_accept(key);
    const char *input = exchange->input, *place = strstr(input, "%s");

    exchange->sent =
        place ? cc_xasprintf("%.*s%s%s", (int)(place - input), input, accept, place + 2) : cc_xstrdup(input);
    reply->raw = exchange->sent;
}

CC_YIELDS static void check_response(const struct exchange *exchange, struct cc_http_response *response) {
    size_t bytes = 0, count = 0;
    char chunk[512];

    fuzz_require(cc_http_status(response) > 100);
    fuzz_require(cc_http_status(response) != 101 || strstr(exchange->input, "%s"));
    while (cc_http_read(response, chunk, sizeof chunk, &count, nullptr) == 0 && count > 0)
        bytes += count;
    fuzz_require(bytes < strlen(exchange->input));
}

CC_YIELDS static void run(void *arg) {
    const struct exchange *exchange = arg;
    struct cc_http_client *client =
        cc_http_client_new(cc_loop_current(), &(struct cc_http_client_options){.unix_socket = exchange->path});
    const struct cc_http_request request = {.method = "GET", .url = "http://localhost/", .websocket_protocols = "a"};
    struct cc_http_response *response = nullptr;
    struct cc_err err = {0};
    int rc = cc_http_open(client, &request, &response, &err);

    fuzz_require_error(rc, &err);
    if (rc == 0)
        check_response(exchange, response);
    else
        fuzz_require(rc == CC_PROTOCOL || rc == CC_LIMIT || rc == CC_OUTCOME_UNKNOWN);
    cc_http_response_close(response);
    cc_http_client_free(client);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size) {
    struct fuzz_input input = fuzz_input_of(data, size);
    char *text cc_cleanup(cc_free_p) = fuzz_rest(&input, nullptr);
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s.socket", fuzz_file("", 0));
    struct exchange exchange = {.input = text, .path = path};
    struct fake_http *server =
        fake_http_start_unix(&(struct fake_http_script){.handle = respond, .ctx = &exchange}, path);
    struct cc_loop *loop = cc_loop_new();

    fuzz_require(cc_fiber_spawn(loop, "client", run, &exchange));
    cc_loop_run(loop);
    cc_loop_free(loop);
    fake_http_stop(server);
    fuzz_require(unlink(path) == 0 && exchange.sent);
    free(exchange.sent);
    return 0;
}
