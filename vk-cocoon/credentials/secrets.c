#include "credentials/secrets.h"

#include <sys/param.h>
#include <utlist.h>

#include "aio/sync.h"
#include "base/alloc.h"
#include "base/json.h"
#include "base/text.h"
#include "meta/credentials.h"

#define FIRST_RETRY_MS 1000

struct secret_namespace {
    struct secret_namespace *next;
    char *name;
    struct cc_semaphore reads;
    struct vk_secret *secrets;
};
struct vk_secret {
    struct vk_secret *next;
    struct vk_secrets *owner;
    struct secret_namespace *namespace;
    char *name;
    size_t references; /* 0 = its fiber is ending, and frees it */
    struct cc_fiber *fiber;
    struct cc_event is_due;
    uint64_t requested, completed;
    struct cc_mono expires; /* of the credential */
    struct cc_arena arena;  /* of the state */
    struct vk_secret_state state;
};
struct vk_secrets {
    struct cc_loop *loop;
    const struct cc_kube *kube;
    vk_secrets_change_fn on_change;
    void *ctx;
    struct secret_namespace *namespaces;
    struct cc_event is_empty;
};

static int fetch(struct vk_secret *secret, json_t **ret, struct cc_err *err) {
    static const struct cc_kube_resource resource = {
        .api_version = "v1", .kind = "Secret", .plural = "secrets", .namespaced = true};
    struct cc_kube_ref ref = {.resource = &resource, .namespace = secret->namespace->name, .name = secret->name};
    CC_DEADLINE_MS(VK_SECRET_READ_MS);
    int rc = cc_semaphore_acquire(&secret->namespace->reads, 1, err);

    if (rc != 0)
        return rc;
    rc = cc_kube_get(secret->owner->kube, &ref, ret, err);
    cc_semaphore_release(&secret->namespace->reads, 1);
    return rc;
}

/* The client's own message is left out, because it may quote the response. */
static struct vk_secret_state read_state(struct vk_secret *secret, struct cc_arena *arena) {
    json_t *object cc_cleanup(cc_json_decref_p) = NULL;
    struct cc_credential credential;
    struct cc_err err = {0};
    int rc = fetch(secret, &object, &err);

    if (rc == CC_NOT_FOUND)
        return (struct vk_secret_state){.reason = CC_CREDENTIALS_SECRET_NOT_FOUND,
                                        .cause = "not found; create it with `kubectl cocoon credential`"};
    if (rc != 0 && err.status == 403)
        return (struct vk_secret_state){.reason = CC_CREDENTIALS_FORBIDDEN,
                                        .cause = "the node may not read it; an administrator must add the namespace "
                                                 "to the chart value node.environmentNamespaces"};
    if (rc != 0)
        return (struct vk_secret_state){
            .reason = CC_CREDENTIALS_UNAVAILABLE,
            .cause = cc_arena_printf(arena, "%s (HTTP status %d); check the node's access to the API server",
                                     cc_code_name(rc), err.status)};
    struct cc_arena scratch cc_cleanup(cc_arena_done) = {0}; /* the keys of a Secret may have a megabyte */
    struct vk_secret_state state = {.reason = CC_CREDENTIALS_READY, .cause = ""};

    if (cc_credential_parse(object, &scratch, &credential, &err) != 0)
        return (struct vk_secret_state){.reason = CC_CREDENTIALS_INVALID_SECRET,
                                        .cause = cc_arena_strdup(arena, err.msg)};
    cc_strlist_copy(&state.credential.domains, arena, &credential.domains);
    cc_strlist_copy(&state.credential.paths, arena, &credential.paths);
    state.credential.header = cc_arena_strdup(arena, credential.header);
    state.credential.value = cc_arena_strdup(arena, credential.value);
    return state;
}

static bool is_same(const struct vk_secret_state *a, const struct vk_secret_state *b) {
    return cc_text_equal(a->cause, b->cause) && cc_text_equal(a->credential.header, b->credential.header) &&
           cc_text_equal(a->credential.value, b->credential.value) &&
           cc_strlist_equal(&a->credential.domains, &b->credential.domains) &&
           cc_strlist_equal(&a->credential.paths, &b->credential.paths);
}

/* True if it has read a credential. */
static bool poll_once(struct vk_secret *secret) {
    uint64_t request = secret->requested;
    struct cc_arena arena = {0};
    struct vk_secret_state state = read_state(secret, &arena);
    bool is_kept = cc_text_equal(state.reason, CC_CREDENTIALS_UNAVAILABLE) && secret->state.credential.value &&
                   cc_mono_is_before(cc_now_mono(), secret->expires);
    bool is_new = !is_kept && !is_same(&state, &secret->state), was_requested = request != secret->completed;
    bool has_credential = state.credential.value != NULL;

    if (has_credential)
        secret->expires = cc_mono_add_ms(cc_now_mono(), VK_SECRET_KEEP_MS);
    cc_arena_done(is_new ? &secret->arena : &arena);
    if (is_new) {
        secret->arena = arena;
        secret->state = state;
    }
    secret->completed = request;
    if ((is_new || was_requested) && secret->references > 0)
        secret->owner->on_change(secret->owner->ctx);
    return has_credential;
}

static void free_secret(struct vk_secret *secret) {
    struct secret_namespace *namespace = secret->namespace;
    struct vk_secrets *secrets = secret->owner;

    LL_DELETE(namespace->secrets, secret);
    cc_arena_done(&secret->arena);
    free(secret->name);
    free(secret);
    if (namespace->secrets)
        return;
    LL_DELETE(secrets->namespaces, namespace);
    free(namespace->name);
    free(namespace);
    if (!secrets->namespaces)
        cc_event_set(&secrets->is_empty);
}

static void run(void *ctx) {
    struct vk_secret *secret = ctx;

    for (int64_t retry_ms = 0; secret->references > 0;) {
        cc_event_clear(&secret->is_due);
        retry_ms = poll_once(secret) ? 0 : MIN(MAX(retry_ms * 2, FIRST_RETRY_MS), VK_SECRET_RETRY_MS);
        CC_DEADLINE_MS(retry_ms > 0 ? retry_ms : VK_SECRET_POLL_MS);

        cc_ignore(cc_event_wait(&secret->is_due, NULL), "it is cancelled only with its last reference");
    }
    free_secret(secret);
}

static struct secret_namespace *find_or_add_namespace(struct vk_secrets *secrets, const char *name) {
    struct secret_namespace *namespace = secrets->namespaces;

    while (namespace && !cc_text_equal(namespace->name, name))
        namespace = namespace->next;
    if (namespace)
        return namespace;
    namespace = CC_NEW(struct secret_namespace);
    namespace->name = cc_xstrdup(name);
    cc_semaphore_init(&namespace->reads, VK_SECRET_READS_PER_NAMESPACE);
    LL_PREPEND(secrets->namespaces, namespace);
    cc_event_clear(&secrets->is_empty);
    return namespace;
}

struct vk_secret *vk_secret_acquire(struct vk_secrets *secrets, const char *namespace, const char *name) {
    struct secret_namespace *home = find_or_add_namespace(secrets, namespace);
    struct vk_secret *secret = home->secrets;

    while (secret && (secret->references == 0 || !cc_text_equal(secret->name, name)))
        secret = secret->next;
    if (!secret) {
        secret = CC_NEW(struct vk_secret);
        *secret = (struct vk_secret){.owner = secrets,
                                     .namespace = home,
                                     .name = cc_xstrdup(name),
                                     .state = {.reason = CC_CREDENTIALS_PENDING, .cause = "the node is reading it"}};
        LL_PREPEND(home->secrets, secret);
    }
    if (!secret->fiber)
        secret->fiber = cc_fiber_start(secrets->loop, "credential secret", run, secret);
    secret->references++;
    return secret;
}

void vk_secret_release(struct vk_secret *secret) {
    if (--secret->references > 0)
        return;
    cc_fiber_cancel(secret->fiber);
    if (secret->fiber)
        cc_fiber_detach(secret->fiber);
    else
        free_secret(secret);
}

uint64_t vk_secret_request(struct vk_secret *secret) {
    cc_event_set(&secret->is_due);
    return ++secret->requested;
}

bool vk_secret_is_read(const struct vk_secret *secret, uint64_t request) {
    return secret->completed >= request;
}

const struct vk_secret_state *vk_secret_state(const struct vk_secret *secret) {
    return &secret->state;
}

struct vk_secrets *vk_secrets_new(struct cc_loop *loop, const struct cc_kube *kube, vk_secrets_change_fn on_change,
                                  void *ctx) {
    struct vk_secrets *secrets = CC_NEW(struct vk_secrets);

    *secrets = (struct vk_secrets){.loop = loop, .kube = kube, .on_change = on_change, .ctx = ctx};
    return secrets;
}

void vk_secrets_free(struct vk_secrets *secrets) {
    while (secrets->namespaces) {
        CC_SHIELD_MS(VK_SECRET_READ_MS);

        cc_ignore(cc_event_wait(&secrets->is_empty, NULL), "the loop checks again");
    }
    free(secrets);
}
