/* The credential service with the real HAProxy and the real rules, between a guest and a server in network namespaces
 * of this process. Only root can run the proxy as its own user. */
#include <check.h>
#include <net/if.h>
#include <sched.h>
#include <stdio.h>
#include <sys/mount.h>
#include <sys/resource.h>

#include "aio/io.h"
#include "aio/process.h"
#include "base/alloc.h"
#include "base/file.h"
#include "base/text.h"
#include "credentials/ca_pem.h"
#include "credentials/proxy.h"
#include "credentials/service.h"
#include "firewall/batch.h"
#include "firewall/failsafe.h"
#include "firewall/render.h"
#include "meta/credential_path.h"
#include "meta/credential_secret.h"
#include "meta/credentials.h"
#include "meta/guest_network.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/privileges.h"
#include "support/runner.h"

#define API "api.example.com"
#define MAC "02:00:00:00:00:02"
#define GUEST 0x0A000002U
#define SERVER 0xCB007102U
#define LABEL "-12345678901234567890123456789012345678901234567890123456789_12"
#define WITH_SECRET(name) "{\"name\":\"" name "\",\"credential\":{\"secretName\":\"key\"}}"
#define LONG_NAME LABEL "." LABEL "." LABEL ".123456789012345678901234567890123456789012345678901234567.key"
#define RELAYED "{\"name\":\"plain.test\"},{\"name\":\"*.wild.test\"},{\"name\":\"http.test\",\"ports\":[80]}"
#define LIST "{\"domains\":[" WITH_SECRET(API) "," WITH_SECRET("other.test") "," WITH_SECRET(LONG_NAME) "," RELAYED "]}"
#define WITH_KEY "[authorization=Bearer a;b\\ %][host=" API "]"
#define STALLS_MS 580000
#define PROXY_PID "$(pgrep -x -P $PPID haproxy)"

static const char network[] =
    "ip link set lo up; ip link add guests up type bridge nf_call_iptables 1; ip address add 10.0.0.1/24 dev guests\n"
    "attach() { ip netns add $1; ip link add $1 up $4 type veth peer eth0 $5 netns $1\n"
    "  printf '%s\\n' \"address add $2/24 dev eth0\" 'link set eth0 up' \"route add default via $3\" | ip -n $1 -b -; "
    "}\n"
    "attach guest 10.0.0.2 10.0.0.1 'master guests' 'address " MAC "'\n"
    "attach stranger 10.0.0.2 10.0.0.1 'master guests'\n"
    "attach server 203.0.113.2 203.0.113.1; ip address add 203.0.113.1/24 dev server\n"
    "ip link set guests address 02:00:00:00:00:01; ip -n stranger neigh add 10.0.0.1 lladdr 02:00:00:00:00:01 dev "
    "eth0\n"
    "echo 1 >/proc/sys/net/ipv4/ip_forward";

static struct cc_arena arena;
static struct fake_kube *api_server;
static struct cc_kube kube;
static struct vk_guest_network_options settings = {
    .mode = VK_GUEST_NETWORK_ENFORCE, .ca_namespace = "system", .ca_name = "ca"};
static struct vk_model model = {.settings = &settings, .agent_ports = {1, 2, 3}};
static struct vk_failsafe failsafe;
static struct vk_script *script;
static int nft_fd;
static struct vk_credentials *service;
static struct vk_credentials_port port;
static struct cc_process *client;
static const char *tenant = "team";

static void shell(const char *command) {
    struct cc_buf output cc_cleanup(cc_buf_done);
    struct cc_exit result;

    cc_buf_init(&output, 1000);
    ck_assert_int_eq(
        cc_process_run((const char *[]){"sh", "-ec", command, NULL}, NULL, 0, &output, NULL, &result, NULL), 0);
    ck_assert_msg(result.status == 0, "%s: %s", command, output.data);
}

static struct cc_process *start_peer(const char *namespace, const char *role) {
    const char *argv[] = {"ip", "netns", "exec", namespace, "python3", "test/unit/node/credential_peers.py",
                          role, NULL};
    struct cc_process *peer = NULL;

    ck_assert_int_eq(
        cc_process_start(&(struct cc_process_options){.argv = argv, .in = CC_STDIO_PIPE, .out = CC_STDIO_PIPE}, &peer,
                         NULL),
        0);
    return peer;
}

static void expect_of(struct cc_process *peer, const char *expression, const char *expected) {
    const char *line = cc_arena_printf(&arena, "%s\n", expression);
    char found[1000] = "";

    ck_assert_int_eq(cc_io_write_all(cc_process_in(peer), line, strlen(line), NULL), 0);
    for (size_t length = 0, count = 1; count > 0 && !strchr(found, '\n'); length += count)
        ck_assert_int_eq(cc_io_read(cc_process_out(peer), found + length, sizeof found - 1 - length, &count, NULL), 0);
    found[strcspn(found, "\n")] = '\0';
    ck_assert_msg(cc_text_equal(found, expected), "%s gave %s, expected %s", expression, found, expected);
}

static void expect(const char *expression, const char *expected) {
    expect_of(client, expression, expected);
}

static const char *encoded(const char *text) {
    char *result cc_cleanup(cc_free_p) = cc_base64_encode(text, strlen(text));

    return cc_arena_strdup(&arena, result);
}

static void put_secret_for(const char *domains, const char *header, const char *value) {
    fake_kube_put_text(api_server,
                       cc_arena_printf(&arena,
                                       "{'apiVersion':'v1','kind':'Secret','metadata':{'namespace':'%s','name':'key'},"
                                       "'type':'" CC_SECRET_TYPE_CREDENTIAL
                                       "','data':{'domains':'%s','header':'%s','value':'%s'}}",
                                       tenant, encoded(domains), encoded(header), encoded(value)));
}

static void put_secret(const char *header, const char *value) {
    put_secret_for(API " other.test " LONG_NAME, header, value);
}

static void write_file(const char *path, const char *text) {
    ck_assert_int_eq(cc_file_replace(path, text, strlen(text), 0600, NULL), 0);
}

static void install_rules(void) {
    char *text cc_cleanup(cc_free_p) = vk_render(&model, script, cc_now_mono());
    struct cc_err err = {0};

    ck_assert_msg(vk_batch_apply(nft_fd, text, &err) == 0, "%s", err.msg);
    vk_failsafe_update(&failsafe, &model);
}

CC_YIELDS static int admit(void *ctx CC_UNUSED, struct vk_admission admission, struct cc_err *err CC_UNUSED) {
    struct vk_ticket *ticket = &model.guests->ticket;

    model.has_proxy = admission.has_proxy;
    ticket->is_admitted = admission.count == 1 && admission.tickets[0] == ticket->number;
    install_rules();
    return 0;
}

static void set_pod(const char *uid, const char *list) {
    struct vk_ticket *ticket = &model.guests->ticket;
    struct cc_pod *pod = CC_NEW(struct cc_pod);

    pod->base.references = 1;
    pod->base.meta = (struct cc_object_meta){.namespace = tenant, .uid = uid};
    cc_strmap_set(&pod->base.meta.annotations, &arena, CC_KEY_EGRESS, list);
    vk_ticket_set_pod(ticket, pod);
    cc_pod_unref(pod);
    ticket->number = ++model.clock;
    install_rules();
}

static void announce(const char *problem) {
    const struct vk_ticket *ticket = &model.guests->ticket;
    struct cc_address_builder builder = {0};

    cc_addresses_add(&builder, GUEST, GUEST);
    const struct cc_addresses *addresses cc_cleanup(cc_addresses_unref_p) = cc_addresses_finish(&builder);

    vk_credentials_set_clients(service,
                               &(struct vk_proxy_client){"vm", ticket->pod, ticket->number, addresses, problem}, 1);
}

static void await(int code) {
    struct cc_err err = {0};
    int rc = port.ops->await(port.ctx, "vm", model.guests->ticket.pod, &err);

    ck_assert_msg(rc == code, "%s: %s", cc_code_name(rc), err.msg);
}

static void await_reason(const char *reason) {
    while (!cc_text_equal(port.ops->report(port.ctx, "vm", model.guests->ticket.pod).reason, reason))
        ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
}

static void check_requests(void) {
    static const char *const cases[][2] = {
        {"get()", WITH_KEY},
        {"get('Authorization: a', 'authorization: b')", WITH_KEY},
        {"get('Connection: authorization', 'X-Forwarded-Host: plain.test', 'Forwarded: host=plain.test')", WITH_KEY},
        {"get('Connection: upgrade, http2-settings', 'Upgrade: h2c', 'HTTP2-Settings: AA')", WITH_KEY},
        {"get(on=connect(API.upper()), host='Api.example.com:443')", WITH_KEY},
        {"get(host='other.test'), get(host=API + '.'), get(host=API + ':80')", "(421, 421, 421)"},
        {"get(host='a,' + API) in (400, 421)", "True"}, /* HAProxy 3.0 rejects the comma while parsing */
        {"get('Host: other.test'), get(line='GET https://other.test/')", "(400, 400)"},
        {"get(line='TRACE /'), get(line='trace /'), get('X-HTTP-Method-Override: TRACE')", "(405, 405, 405)"},
        {"get(line=f'CONNECT {API}:443', host=API + ':443')", "405"},
        {"get(on=connect('other.test'), host='other.test')", "503"},
        {"get(line='LIST /')", WITH_KEY},
        {"get(line='\\r\\nGET /')", WITH_KEY},
        {"get(line='PATCH /100%?%zz{|}')", "/100%?%zz{|}"},
        {"get('Expect: other', line='PATCH /')", "/"},
        {"successes('PATCH / HTTP/1.1\\nHOST\\n\\n\\nPATCH / HTTP/1.0\\nHOST\\n\\n')", "2"},
        {"successes('DELETE / HTTP/1.1\\nHOST\\nTransfer-Encoding: chunked\\nConnection: close\\n\\n'"
         " '2 ;a=' + 1000 * 'b' + '\\n{}\\n0\\nSum: 1\\n\\n')",
         "1"},
        {"get(line='OPTIONS *')", WITH_KEY},
        {"get(line='GET *')", "400"},
        {"get(line=f'GET https://{API}/')", WITH_KEY},
        {"get(line=f'PATCH https://{API}/a?b=/c'), get(line=f'PATCH HTTPS://{API}:443/', host=API + ':443')",
         "('/a?b=/c', '/')"},
        {"{get(line=f'GET https://{API}{rest}/') for rest in ('@other.test', '.other.test', ':80', '?')}", "{400}"},
        {"'Percent-encode' in refusal(line=f'GET http://{API}/')", "True"},
        {"all('credential proxy' in text for text in (refusal(line='TRACE /'), refusal(host='a')))", "True"},
        {"get(line='GET /?q=München'), get(line='GET /a b')", "(400, 400)"},
        {"'Percent-encode' in refusal(line='GET /?q=München') or haproxy_version() < (3, 2)", "True"},
        {"connect().selected_alpn_protocol()", "http/1.1"},
        {"get(on=connect('plain.test', False))", "[host=" API "]"},
        {"get(on=connect('a.b.wild.test', False))", "[host=" API "]"},
        {"upload_and_half_close(connect('plain.test', False))", "80000"},
        {"connect('wild.test', False)", "closed"},
        {"connect('http.test', False)", "closed"},
        {"connect(None, False)", "closed"},
        {"[get(on=c, line='GET /close') for c in [connect()] * 3]", "closed"},
        {"[get(on=c, host='other.test') for c in [connect('other.test')] * 2]", "closed"},
        {"len([get(on=c) for c in [connect()] * 5])", "5"},
        {"is_dropped(('10.0.0.1', 843)), is_dropped(('203.0.113.1', 843)), is_dropped(('203.0.113.9', 443))",
         "(True, True, True)"},
    };

    for (size_t i = 0; i < CC_ARRAY_LENGTH(cases); i++)
        expect(cases[i][0], cases[i][1]);
}

static void await_no_server_connection(void) {
    shell("timeout 20 sh -c 'until [ -z \"$(ss -Htn state established dport 443)\" ]; do sleep 0.01; done'");
}

static void check_cancellation(void) {
    expect("cancel_quiet_stream()", "200");
    await_no_server_connection();
}

static void check_rotation(void) {
    expect("get(on=(kept := connect()))", WITH_KEY);
    put_secret("X-Api-Key", "second");
    await(0);
    expect("get(on=kept)", "[host=" API "][x-api-key=second]");
    put_secret("Authorization", cc_arena_printf(&arena, "%0*d", CC_CREDENTIAL_VALUE_BYTES_MAX, 0));
    await(0);
    expect("get('Cookie: ' + 'c' * 16000, on=kept).count('0')", "4096");
    fake_kube_drop(api_server, "secrets", "team", "key");
    await(CC_NOT_FOUND);
    expect("get(on=kept), get(on=kept, host='other.test')", "(503, 421)");
    put_secret("Authorization", "Bearer a;b\\ %");
    await(0);
    expect("get(on=kept)", WITH_KEY);
}

/* The functions up to check_paths use the connection `kept`, on which requests with and without the key alternate. */
static void expect_key_for(const char *targets, const char *expected) {
    expect(cc_arena_printf(&arena, "with_key(kept, r'%s')", targets), expected);
}

static void check_listed_paths(void) {
    static const char allowed[] = "/token /token? /token?a=/../%2F;b /v1/ /v1/~ /v1/a/b/ /v1/a,b /a%20b:c";

    expect_key_for(allowed, allowed);
    expect_key_for("/ /tok /tokens /token/ /token/a /Token /%74oken /token;a //token /a/token /?/token /v1 /v1?/ /v10 "
                   "/v1~ /v1-/a /V1/a /other /a/../token /token|/v1/",
                   "");
    expect("get('Authorization: own', 'Forwarded: a', on=kept)", "[authorization=own][forwarded=a][host=" API "]");
    expect("get('Authorization: own', 'Forwarded: a', on=kept, line='GET /token')",
           "[authorization=key][host=" API "]");
    expect("get(line='OPTIONS *'), get(line='TRACE /token')", "('[host=" API "]', 405)");
    expect_key_for("https://" API "/token https://" API "/other https://" API "//token https://" API "/v1/../a",
                   "https://" API "/token");
    expect("[name for name in PATH_HEADERS if with_key(kept, '/token', name + ': /a')]", "[]");
}

static void expect_same_rule_as_for_secrets(const char *path) {
    expect_key_for(path, cc_credential_path_problem(path) ? "" : path);
}

static void check_ambiguous_paths(void) {
    static const char *const parts[] = {"", "/", ".", "..", "%20", "a"};
    static const char allowed[] = "/v1/.a /v1/a...b /v1/a%20b /v1/1%2bcpu.whl /v1/@a/b:c";
    const size_t count = CC_ARRAY_LENGTH(parts);

    expect_key_for(allowed, allowed);
    expect_key_for("/v1/../a /v1/.. /v1/..?a /v1/./a /v1//a /v1/%2e%2E/a /v1/.%2e/a /v1/a%2f..%2f..%2fa /v1/..;/a "
                   "/v1/a\\..\\..\\a /v1/a%5Cb /v1/%252e%252e/a /v1/%c0%ae%c0%ae/a /v1/%ef%bc%8e%ef%bc%8e/a /v1/%u002e "
                   "/v1/.%09./a /v1/..%20/a /v1/a%00 /v1/a%0d%0a /v1/a%3f /v1/%%32e /v1/% /v1/%2",
                   "");
    for (int byte = 0; byte <= UINT8_MAX; byte++) {
        expect_same_rule_as_for_secrets(cc_arena_printf(&arena, "/v1/a%%%02xb", byte));
        if (byte > ' ' && byte <= '~' && !strchr("#',?", byte))
            expect_same_rule_as_for_secrets(cc_arena_printf(&arena, "/v1/a%cb", byte));
    }
    for (size_t i = 0; i < count * count * count; i++)
        expect_same_rule_as_for_secrets(cc_arena_printf(&arena, "/v1/%s%s%s", parts[i % count],
                                                        parts[i / count % count], parts[i / count / count]));
    expect("'key' in str(get(line='GET /token#/../a'))", "False");
}

static void check_most_paths(void) {
    const int digits = CC_CREDENTIAL_PATHS_BYTES_MAX / CC_CREDENTIAL_PATHS_MAX - (int)strlen(API "/");
    const char *domains = "other.test " LONG_NAME, *path = "";

    for (int i = 0; i < CC_CREDENTIAL_PATHS_MAX; i++) {
        path = cc_arena_printf(&arena, "/%0*d", digits, i);
        domains = cc_arena_printf(&arena, "%s " API "%s", domains, path);
    }
    put_secret_for(domains, "Authorization", cc_arena_printf(&arena, "%0*d", CC_CREDENTIAL_VALUE_BYTES_MAX, 0));
    await(0);
    expect_key_for(cc_arena_printf(&arena, "/token %s %s0", path, path), path);
}

static void check_paths(void) {
    put_secret_for(API "/token " API "/v1/* " API "/a%20b:c other.test/other " LONG_NAME, "Authorization", "key");
    await(0);
    check_listed_paths();
    check_ambiguous_paths();
    put_secret_for(API "/other other.test/token " LONG_NAME, "Authorization", "key");
    await(0);
    expect_key_for("/token /other /v1/a", "/other");
    check_most_paths();
    put_secret("Authorization", "Bearer a;b\\ %");
    await(0);
    expect("with_key(kept, '/a/../b%2F;c', 'X-Original-URL: /a')", "/a/../b%2F;c");
}

static void check_other_senders(void) {
    struct cc_process *stranger = start_peer("stranger", "guest");

    shell("nft 'add table ip t; add chain ip t in { type filter hook input priority 200; };"
          "add rule ip t in tcp dport 843 tcp flags syn counter;"
          "add chain ip t services { type nat hook prerouting priority -100; };"
          "add rule ip t services ip daddr 10.96.0.1 tcp dport 443 dnat to 10.0.0.1:843'");
    expect_of(stranger, "is_dropped(SERVER)", "True");
    expect("is_dropped(('10.96.0.1', 443))", "True");
    shell("timeout 0.2 bash -c ': </dev/tcp/127.0.0.1/843' || nft list table ip t | grep 'packets 0 '");
    expect("get()", WITH_KEY);
    shell("nft list table ip t | grep 'packets [1-9]'");
    shell("nft 'add chain ip t out { type nat hook output priority -100; };"
          "add rule ip t out ip daddr 203.0.113.7 dnat to 203.0.113.2'; ip -n server address add 10.9.0.1 dev eth0;"
          "ip route add 10.9.0.1 dev server;"
          "try() { setpriv --reuid $1 timeout $2 bash -c \": </dev/tcp/$3/443\"; }; try 65523 30 203.0.113.2;"
          "for to in 203.0.113.7 10.9.0.1; do try 0 30 $to; done;"
          "for to in 203.0.113.7 10.9.0.1 203.0.113.1; do [ $(try 65523 0.2 $to || echo $?) = 124 ]; done");
    cc_process_free(stranger);
}

static void issue_ticket(const char *namespace, uint64_t pod) {
    tenant = namespace;
    put_secret("Authorization", "Bearer a;b\\ %");
    set_pod(cc_arena_printf(&arena, "00000000-0000-0000-0000-%012d", (int)pod), LIST);
    announce(NULL);
    await(0);
}

static void replace_pod(const char *namespace) {
    issue_ticket(namespace, model.clock);
}

/* Each pod leaves sessions behind that are full in both directions. */
static void check_abandoned_stalls(int namespaces, int pods) {
    shell("echo " PROXY_PID " >/run/proxy.pid");
    for (int i = 0; i < namespaces * pods; i++) {
        replace_pod(cc_arena_printf(&arena, "%063d", i / pods));
        if (i % pods == 0)
            expect("len(stall(250)) > 0", "True");
        else /* the namespace's share may be used up */
            expect("stall(250).clear()", "None");
    }
    replace_pod("neighbor");
    expect("get()", WITH_KEY);
    shell("[ " PROXY_PID " = $(cat /run/proxy.pid) ]");
}

/* The next proxy has descriptors for 32 connections. */
static void check_shares(void) {
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &(struct rlimit){384, 384}), 0);
    replace_pod("terminated");
    expect("len(connect_up_to(7))", "6");
    replace_pod("relayed");
    expect("len(connect_up_to(17, 'plain.test', False))", "16");
    check_abandoned_stalls(2, 2);
}

static void check_budget(void) {
    expect("get(on=(quiet := connect()))", WITH_KEY);
    expect("len(stalled := stall(250))", "250");
    shell("while [ $(ss -Htn state established | wc -l) -ge 490 ]; do sleep 0.1; done");
    expect("get(on=quiet)", WITH_KEY);
    expect("stalled.clear()", "None");
}

static void stop_proxy(void) {
    announce("no bridge");
    await(CC_UNSUPPORTED);
}

/* A set's author gets a new ticket by editing the list. */
static void check_new_tickets(void) {
    stop_proxy();
    issue_ticket("team", 0);
    expect("len(stall(250))", "250");
    for (int i = 0; i < 2; i++) {
        issue_ticket("team", 0);
        expect("stall(250).clear()", "None");
    }
    replace_pod("team");
    expect("len(connect_up_to(200))", "200");
}

/* With seconds for minutes: abandoned sessions end, and responses may take longer. */
static void check_timeouts(void) {
    stop_proxy();
    shell("mkdir -m 777 /run/fast; cd /run/fast; cat >haproxy <<END\n"
          "#!/bin/sh\n"
          "sed -E 's/(timeout (client|client-fin|tunnel)) 5m/\\1 10s/; s/-fin 1m/-fin 2s/' \\$3 >/run/fast/cfg\n"
          "exec $(PATH=$PATH:/usr/sbin command -v haproxy) -db -f /run/fast/cfg\n"
          "END\n"
          "chmod 755 haproxy");
    setenv("PATH", cc_arena_printf(&arena, "/run/fast:%s", getenv("PATH")), 1);
    replace_pod("team");
    expect("len(stall(3)), len(stall(3, is_tunnel=False))", "(3, 3)");
    replace_pod("neighbor");
    expect("get(line='GET /slow')", "first,last");
    replace_pod("team");
    expect("len(connect_up_to(7))", "6");
}

static void check_new_pod(void) {
    expect("get(*WEBSOCKET, on=(tunnel := connect()))", "101");
    expect("get(on=tunnel)", "[host=" API "]");
    expect("get(on=(relayed := connect('plain.test', False)))", "[host=" API "]");
    shell("timeout 20 sh -c 'while ss -Htno state established dport 443 | grep -qv keepalive; do sleep 0.01; done'");
    set_pod("second", "{\"domains\":[" WITH_SECRET(API) "]}");
    expect("is_dropped(SERVER)", "True");
    announce(NULL);
    await(0);
    expect("tunnel.recv(1) or 'closed'", "closed");
    expect("relayed.recv(1) or 'closed'", "closed");
    await_no_server_connection();
    expect("connect('plain.test', False)", "closed");
    expect("get()", WITH_KEY);
}

static void check_process(void) {
    shell("cd /proc/" PROXY_PID "; grep 'Uid:\t65523\t65523\t65523' status; grep 'CapPrm:\t0*$' status;"
          "grep 'core file size  *0  *0' limits; grep -x '0*' coredump_filter; [ -z \"$(ss -Hxl)\" ]");
    shell("pid=" PROXY_PID "; kill -9 $pid; while [ -e /proc/$pid ]; do sleep 0.01; done");
    while (port.ops->await(port.ctx, "vm", model.guests->ticket.pod, NULL) != 0)
        await_reason(CC_CREDENTIALS_READY);
    expect("len(held := hold(255)), get(on=(last := connect()))[:14]", "(255, '[authorization')");
    expect("connect()", "closed");
    stop_proxy();
    expect("is_dropped(SERVER)", "True");
    shell("[ -z \"" PROXY_PID "\" ]");
}

static void open_service(void) {
    api_server = fake_kube_new(NULL);
    kube.transport = fake_kube_transport(api_server);
    cc_strlist_add(&settings.credential_headers, &arena, "authorization");
    cc_strlist_add(&settings.credential_headers, &arena, "x-api-key");
    service =
        vk_credentials_new(cc_loop_current(), &(struct vk_credentials_options){&settings, &kube, admit, NULL, NULL});
    port = vk_credentials_port(service);
}

static void close_service(void) {
    vk_credentials_free(service);
    fake_kube_free(api_server);
    cc_arena_done(&arena);
}

/* With the name taken, the kernel refuses the table, as one before Linux 5.12 always does. */
static void check_kernel_probe(void) {
    ck_assert_ptr_null(vk_credentials_why_unsupported(service));
    shell("nft create table inet cocoon_probe");
    struct vk_credentials *refused =
        vk_credentials_new(cc_loop_current(), &(struct vk_credentials_options){&settings, &kube, admit, NULL, NULL});

    ck_assert(cc_text_contains(vk_credentials_why_unsupported(refused), "Linux 5.12"));
    vk_credentials_free(refused);
    shell("nft delete table inet cocoon_probe");
}

static void write_certificates(void) {
    struct vk_ca_pem pem;
    struct vk_ca *public_ca = NULL;
    const char *text = NULL;

    ck_assert_int_eq(vk_ca_generate(cc_now_wall(), &arena, &pem, NULL), 0);
    ck_assert_int_eq(vk_ca_parse(&pem, cc_now_wall(), &public_ca, NULL), 0);
    ck_assert_int_eq(vk_ca_issue(public_ca, API, cc_now_wall(), &arena, &text, NULL), 0);
    vk_ca_free(public_ca);
    write_file("/run/server.pem", text);
    write_file("/run/public.pem", pem.certificate);
    setenv("SSL_CERT_FILE", "/run/public.pem", 1);
    fake_kube_put_text(api_server, "{'apiVersion':'v1','kind':'Secret','metadata':{'namespace':'system','name':'ca'},"
                                   "'type':'" CC_SECRET_TYPE_EGRESS_CA "'}");
    ck_assert_int_eq(port.ops->roots(port.ctx, &arena, &text, NULL), 0);
    write_file("/run/ca.pem", text);
}

static void add_guest(void) {
    struct vk_firewall_guest *guest = vk_model_add(&model, "vm");

    script = vk_script_new();
    ck_assert_int_eq(vk_netlink_open(NETLINK_NETFILTER, 0, &nft_fd, NULL), 0);
    vk_model_set_hosts(&model, NULL);
    guest->bindings = CC_NEW(struct vk_binding);
    *guest->bindings = (struct vk_binding){.port = (int)if_nametoindex("guest"), .mac = MAC, .address = GUEST};
    vk_domains_set_list(&guest->domains, "vm", LIST);
    vk_domains_add(&guest->domains, (struct vk_resolved){SERVER, 443}, cc_now_mono(), STALLS_MS);
    put_secret("Authorization", "Bearer a;b\\ %");
    set_pod("first", LIST);
}

static void run_guest(void *ctx CC_UNUSED) {
    CC_DEADLINE_MS(getenv("STALLS") ? STALLS_MS : 100000);

    shell(network);
    open_service();
    check_kernel_probe();
    add_guest();
    write_certificates();
    struct cc_process *server = start_peer("server", "server");

    client = start_peer("guest", "guest");
    announce(NULL);
    await(0);
    expect_of(server, "", "listening");
    check_cancellation();
    check_requests();
    check_rotation();
    check_paths();
    check_other_senders();
    check_new_pod();
    if (getenv("STALLS")) { /* takes about 1 GiB */
        check_budget();
        check_new_tickets();
        check_abandoned_stalls(3, 20);
    }
    check_process();
    check_shares();
    if (getenv("STALLS"))
        check_timeouts();
    cc_process_free(client);
    cc_process_free(server);
    close_service();
    vk_failsafe_done(&failsafe);
    vk_script_free(script);
    vk_model_done(&model);
    close(nft_fd);
}

START_TEST(proxy__adds_the_key_only_where_it_belongs) {
    ck_assert_int_eq(unshare(CLONE_NEWNET | CLONE_NEWNS), 0);
    ck_assert_int_eq(mount("none", "/", "none", MS_REC | MS_PRIVATE, NULL), 0);
    ck_assert_int_eq(mount("tmpfs", "/run", "tmpfs", 0, NULL), 0);
    cc_test_run(run_guest, NULL);
}
END_TEST

CC_NO_YIELD static void fail_on_exit(void *ctx CC_UNUSED) {
    ck_abort_msg("haproxy has ended");
}

/* A refused command would restart the proxy for all guests. The CA refuses the last name. */
static void run_odd_names(void *ctx CC_UNUSED) {
    static const char *const names[] = {"-", "_", "0", "1.2.3.4", "a.pem", "a", "a.ocsp", "a.rsa", (LONG_NAME), "A"};
    static const char *const versions[] = {"1", "1", "2", NULL, "3"};
    struct vk_issuer issuer cc_cleanup(vk_issuer_done) = {0};
    struct vk_proxy proxy = {.options = {cc_loop_current(), &(struct cc_strlist){0}, fail_on_exit, NULL, NULL},
                             .issuer = &issuer};
    struct vk_ca_pem pem;
    struct cc_err err = {0};

    ck_assert_int_eq(vk_ca_generate(cc_now_wall(), &arena, &pem, NULL), 0);
    ck_assert_int_eq(vk_ca_parse(&pem, cc_now_wall(), &issuer.ca, NULL), 0);
    for (size_t i = 0; i < CC_ARRAY_LENGTH(versions); i++) {
        struct vk_proxy_plan plan = {0};

        for (size_t k = 0; versions[i] && k < CC_ARRAY_LENGTH(names); k++) {
            for (int table = 0; table < VK_PROXY_TICKETS; table++)
                cc_strmap_set(&plan.tables[table], &plan.arena, names[k], versions[i]);
        }
        ck_assert_msg(vk_proxy_apply(&proxy, &plan, &err) == 0, "plan %zu: %s", i, err.msg);
        ck_assert_uint_eq(proxy.loaded.refusals.count, versions[i] != NULL);
    }
    vk_proxy_stop(&proxy);
    cc_arena_done(&arena);
}

START_TEST(proxy__adds_replaces_and_deletes_any_name) {
    ck_assert_int_eq(unshare(CLONE_NEWNET), 0);
    cc_test_run(run_odd_names, NULL);
}
END_TEST

static void run_unused(void *ctx CC_UNUSED) {
    open_service();
    vk_credentials_set_clients(service, NULL, 0);
    ck_assert_int_eq(cc_sleep_ms(3600000, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(api_server, NULL, NULL), 0);
    close_service();
}

START_TEST(service__reads_nothing_without_a_guest) {
    ck_assert(!cc_test_can_unshare_network() || unshare(CLONE_NEWNET) == 0); /* the service probes nftables */
    cc_test_run_virtual(run_unused, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("credentials_proxy");

    tcase_set_timeout(tests, 120);
    tcase_add_test(tests, service__reads_nothing_without_a_guest);
    if (cc_test_needs(cc_test_can_unshare_network(), "CAP_SYS_ADMIN and CAP_NET_ADMIN, to run the proxy") &&
        cc_test_needs(!cc_test_is_slow(), "to set the proxy's descriptor limit, which valgrind prevents")) {
        tcase_add_test(tests, proxy__adds_replaces_and_deletes_any_name);
        tcase_add_test(tests, proxy__adds_the_key_only_where_it_belongs);
    }
    return cc_test_main("credentials_proxy", tests);
}
