/* From a held connection to the guest, with an API server that is ahead of the caches. The guest is a socket on the
 * loopback interface. */
#include <arpa/inet.h>
#include <check.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "activator/sockets.h"
#include "activator/target.h"
#include "base/alloc.h"
#include "meta/keys.h"
#include "obs/log.h"
#include "support/fake_kube.h"
#include "support/fiber_test.h"
#include "support/runner.h"

#define CONNECTIONS 20
#define PATIENCE_MS 30000
#define WAKE_PATH "metadata/annotations/cocoonset.cocoonstack.io~1wake-request"

struct scene {
    struct fake_kube *server;
    struct cc_kube kube;
    struct op_cluster_view view;
    struct op_target *target;
    int guest;
};

static void on_set(void *ctx, const struct cc_object *before CC_UNUSED, const struct cc_object *after,
                   bool initial CC_UNUSED) {
    op_target_update(ctx, cc_cocoonset_of(after));
}

static struct cc_cache *new_cache(struct scene *scene, const struct cc_kube_resource *resource) {
    struct cc_cache_options options = {.kube = &scene->kube, .selection = {.resource = resource, .namespace = ""}};
    return cc_cache_new(cc_loop_current(), &options);
}

static int connect_to_loopback(const char *address, int32_t port, int *ret, struct cc_err *err) {
    ck_assert_str_eq(address, "10.0.0.9");
    return op_socket_connect("127.0.0.1", port, ret, err);
}

static void set_up(struct scene *scene, const char *status) {
    struct sockaddr_in address = {0};
    socklen_t bytes = sizeof address;

    *scene = (struct scene){.server = fake_kube_new(cc_loop_current())};
    ck_assert_int_eq(op_socket_listen("127.0.0.1", 0, 4096, &scene->guest, NULL), 0);
    ck_assert_int_eq(getsockname(scene->guest, (struct sockaddr *)&address, &bytes), 0);
    char *set cc_cleanup(cc_free_p) =
        cc_xasprintf("{'apiVersion':'cocoonset.cocoonstack.io/v1','kind':'CocoonSet','status':%s,"
                     "'metadata':{'name':'demo','namespace':'n','uid':'u'},"
                     "'spec':{'agent':{'image':'i'},'service':{'ports':[{'port':80,'targetPort':%d}]}}}",
                     status, ntohs(address.sin_port));
    fake_kube_put_text(scene->server, set);
    fake_kube_put_text(scene->server,
                       "{'apiVersion':'v1','kind':'Pod','metadata':{'name':'demo-0','namespace':'n',"
                       "'annotations':{'vm.cocoonstack.io/id':'vm','cocoonset.cocoonstack.io/managed':'true'},"
                       "'ownerReferences':[{'uid':'u','controller':true}]},"
                       "'status':{'podIP':'10.0.0.9','conditions':[{'type':'Ready','status':'True'}],"
                       "'containerStatuses':[{'state':{'running':{}}}]}}");
    scene->kube.transport = fake_kube_transport(scene->server);
    scene->view = (struct op_cluster_view){&scene->kube, new_cache(scene, &cc_cocoonset_resource),
                                           new_cache(scene, &cc_pod_resource), connect_to_loopback};
    scene->target = op_target_new(&scene->view);
    cc_cache_add_handler(scene->view.sets, on_set, scene->target);
    cc_cache_start(scene->view.sets);
    cc_cache_start(scene->view.mains);
    ck_assert_int_eq(cc_cache_wait_synced(scene->view.sets, NULL), 0);
    ck_assert_int_eq(cc_cache_wait_synced(scene->view.mains, NULL), 0);
}

static void tear_down(struct scene *scene) {
    cc_cache_free(scene->view.mains);
    cc_cache_free(scene->view.sets);
    op_target_unref(scene->target);
    fake_kube_free(scene->server);
    close(scene->guest);
}

static int connect_once(void *arg, struct cc_err *err) {
    CC_DEADLINE_MS(PATIENCE_MS);
    struct op_target *target = ((struct scene *)arg)->target;
    struct op_link link;
    int rc = op_target_connect(target, 80, &link, err);
    if (rc == 0) {
        op_target_unlink(target, &link);
        close(link.fd);
    }
    return rc;
}

static void connect_many(struct scene *scene, struct cc_group *group, int count) {
    cc_group_init(group, 0);
    for (int i = 0; i < count; i++)
        ck_assert_int_eq(cc_group_go(group, "connection", connect_once, scene, NULL), 0);
}

static void await_requests(struct scene *scene, const char *method, size_t count) {
    CC_DEADLINE_MS(PATIENCE_MS);
    while (fake_kube_requests(scene->server, method, NULL) < count)
        ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
}

/* Merge patches of the pod; "" = it is deleted, NULL = it cannot be read. */
static const char *const changes[] = {"{'metadata':{'annotations':{'vm.cocoonstack.io/id':'other'}}}",
                                      "{'metadata':{'annotations':{'vm.cocoonstack.io/id':null}}}",
                                      "{'metadata':{'annotations':{'vm.cocoonstack.io/hibernate':'true'}}}",
                                      "{'metadata':{'ownerReferences':[{'uid':'other','controller':true}]}}",
                                      "{'status':{'podIP':'10.0.0.10'}}",
                                      "",
                                      NULL};

static void a_cached_address_is_not_trusted(void *arg) {
    const char *change = changes[*(int *)arg];
    struct scene scene;
    struct cc_group group;

    set_up(&scene, "{}");
    fake_kube_hold_watches(scene.server, true);
    if (!change)
        fake_kube_fail(scene.server, &(struct fake_kube_fault){.method = "GET", .status = 500, .count = -1});
    else if (*change)
        ck_assert(fake_kube_touch(scene.server, "pods", "n", "demo-0", change));
    else
        ck_assert(fake_kube_drop(scene.server, "pods", "n", "demo-0"));
    connect_many(&scene, &group, 1);
    await_requests(&scene, "GET", 3);
    op_target_update(scene.target, NULL);
    ck_assert_int_eq(cc_group_wait(&group, NULL), CC_DENIED);
    tear_down(&scene);
}

START_TEST(target__a_cached_address_is_not_trusted) {
    cc_test_run(a_cached_address_is_not_trusted, &_i);
}
END_TEST

static void one_wake_and_few_reads(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_group group;

    set_up(&scene, "{'suspendReason':'Idle'}");
    fake_kube_set_latency(scene.server, 50);
    fake_kube_fail(scene.server, &(struct fake_kube_fault){.method = "PATCH", .status = 500});
    connect_many(&scene, &group, CONNECTIONS);
    while (!fake_kube_text(scene.server, "cocoonsets", "n", "demo", WAKE_PATH))
        ck_assert_int_eq(cc_sleep_ms(1, NULL), 0);
    ck_assert_int_eq(cc_sleep_ms(100, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(scene.server, "GET", NULL), 0);
    ck_assert(fake_kube_touch(scene.server, "cocoonsets", "n", "demo", "{'status':{'suspendReason':null}}"));
    ck_assert_int_eq(cc_group_wait(&group, NULL), 0);
    ck_assert_uint_eq(fake_kube_requests(scene.server, "PATCH", NULL), 2);
    ck_assert_uint_lt(fake_kube_requests(scene.server, "GET", NULL), CONNECTIONS / 2);

    /* The operator has acted on that request, and the set is idle again. */
    char *again cc_cleanup(cc_free_p) =
        cc_xasprintf("{'status':{'suspendReason':'Idle','wakeRequest':'%s'}}",
                     fake_kube_text(scene.server, "cocoonsets", "n", "demo", WAKE_PATH));
    ck_assert(fake_kube_touch(scene.server, "cocoonsets", "n", "demo", again));
    while (!cc_cocoonset_is_idle_suspended(scene.target->set))
        ck_assert_int_eq(cc_event_wait(&scene.target->changed, NULL), 0);
    connect_many(&scene, &group, 1);
    await_requests(&scene, "PATCH", 3);
    ck_assert(fake_kube_touch(scene.server, "cocoonsets", "n", "demo", "{'spec':{'suspend':true}}"));
    ck_assert_int_eq(cc_group_wait(&group, NULL), CC_DENIED);
    tear_down(&scene);
}

START_TEST(target__one_wake_and_few_reads) {
    cc_test_run(one_wake_and_few_reads, NULL);
}
END_TEST

/* The second target stands for a replica whose cache lacks the request of the first. */
static void replicas_make_one_request(void *arg CC_UNUSED) {
    struct scene scene;
    struct cc_group first, second;

    set_up(&scene, "{'suspendReason':'Idle','wakeRequest':'earlier'}");
    struct scene replica = {.target = op_target_new(&scene.view)};
    op_target_update(replica.target, scene.target->set);

    connect_many(&scene, &first, 1);
    while (!*cc_strmap_text(&scene.target->set->base.meta.annotations, CC_KEY_WAKE_REQUEST))
        ck_assert_int_eq(cc_event_wait(&scene.target->changed, NULL), 0);
    char *request cc_cleanup(cc_free_p) =
        cc_xstrdup(fake_kube_text(scene.server, "cocoonsets", "n", "demo", WAKE_PATH));

    connect_many(&replica, &second, 1);
    await_requests(&scene, "PATCH", 2);
    op_target_update(replica.target, NULL);
    ck_assert_int_eq(cc_group_wait(&second, NULL), CC_DENIED);
    ck_assert(fake_kube_touch(scene.server, "cocoonsets", "n", "demo", "{'status':{'suspendReason':null}}"));
    ck_assert_int_eq(cc_group_wait(&first, NULL), 0);
    ck_assert_str_eq(fake_kube_text(scene.server, "cocoonsets", "n", "demo", WAKE_PATH), request);
    op_target_unref(replica.target);
    tear_down(&scene);
}

START_TEST(target__replicas_make_one_request) {
    cc_test_run(replicas_make_one_request, NULL);
}
END_TEST

int main(void) {
    TCase *tests = tcase_create("all");

    cc_log_set_level(CC_LOG_ERROR);
    tcase_set_timeout(tests, 60);
    tcase_add_loop_test(tests, target__a_cached_address_is_not_trusted, 0, CC_ARRAY_LENGTH(changes));
    tcase_add_test(tests, target__one_wake_and_few_reads);
    tcase_add_test(tests, target__replicas_make_one_request);
    return cc_test_main("operator activator target", tests);
}
