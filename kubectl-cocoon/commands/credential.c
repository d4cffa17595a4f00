/* `kubectl cocoon credential NAME --domain DOMAIN`: creates or rotates the Secret of an egress credential. */
#include "commands/commands.h"

#include <strings.h>

#include "base/alloc.h"
#include "base/codec.h"
#include "base/json.h"
#include "base/text.h"
#include "cluster/apply.h"
#include "cluster/cluster.h"
#include "commands/credential_warnings.h"
#include "commands/key_input.h"
#include "meta/credential_secret.h"
#include "meta/credentials.h"

#define BEARER "Bearer"
#define BLANKS " \t"
#define LAST_APPLIED "kubectl.kubernetes.io/last-applied-configuration"

static const struct cc_kube_resource secret_resource = {
    .api_version = "v1", .kind = "Secret", .plural = "secrets", .namespaced = true};

static void add_data(json_t *data, const char *name, const char *text) {
    char *encoded cc_cleanup(cc_free_p) = text ? cc_base64_encode(text, strlen(text)) : NULL;

    cc_json_set_text_nonempty(data, name, encoded);
}

/* Sets the Secret's data, and refuses what a node would. */
static int fill(struct kc_app *app, const char *key, json_t *secret, struct cc_credential *ret, struct cc_err *err) {
    const struct kc_credential_arguments *flags = &app->arguments.credential;
    json_t *data = json_object();

    add_data(data, "domains", kc_credential_domains(flags, &app->arena));
    add_data(data, "header", flags->header);
    add_data(data, "username", flags->username);
    add_data(data, flags->username ? "password" : "value", key);
    cc_json_set_new(secret, "data", data);
    if (cc_credential_parse(secret, &app->arena, ret, err) != 0)
        return cc_err_wrap(err, "Secret %s would be invalid", app->arguments.names[0]);
    return 0;
}

/* In any case, and followed by one of the separators or by the end of the text. */
static bool starts_with_word(const char *text, const char *word, const char *separators) {
    return strcspn(text, separators) == strlen(word) && strncasecmp(text, word, strlen(word)) == 0;
}

/* Replaces *key, as it was typed or pasted, with the header's value. */
static int make_value(struct kc_app *app, const char *header, const char **key, struct cc_err *err) {
    bool is_bearer = app->arguments.credential.is_bearer, has_scheme = starts_with_word(*key, BEARER, BLANKS);
    const char *token = *key + (has_scheme ? strlen(BEARER) : 0);

    token += strspn(token, BLANKS);
    if (starts_with_word(*key, "authorization", ":") || starts_with_word(*key, header, ":"))
        return cc_err_set(err, CC_INVALID, "standard input starts with a header's name; give only the key");
    if (*token == '\0')
        return cc_err_set(err, CC_INVALID, "standard input has no key after `Bearer`; check that your variable is set");
    if (is_bearer && strpbrk(token, BLANKS))
        return cc_err_set(err, CC_INVALID, "a key for --bearer cannot contain spaces or tabs; give only the key");
    kc_warn_of_key(app, token);
    if (is_bearer || has_scheme)
        *key = cc_arena_printf(&app->arena, BEARER " %s", token);
    return 0;
}

static void warn_of_changes(struct kc_app *app, const json_t *present, const json_t *secret) {
    struct cc_credential before, after;

    if (cc_credential_parse(present, &app->arena, &before, NULL) == 0 &&
        cc_credential_parse(secret, &app->arena, &after, NULL) == 0)
        kc_warn_of_rotation(app, &before, &after);
}

CC_YIELDS static int ask(struct kc_app *app, json_t *secret, struct cc_err *err) {
    struct cc_credential parsed = {.header = "", .value = ""};
    const char *key = "placeholder"; /* so that a wrong flag is reported before the key is typed */
    int rc = fill(app, key, secret, &parsed, err);

    if (rc == 0)
        rc = kc_read_key(app, app->arguments.credential.username ? "Password (hidden): " : "Key (hidden): ", &key, err);
    if (rc == 0 && app->arguments.credential.username)
        kc_warn_of_key(app, key);
    else if (rc == 0)
        rc = make_value(app, parsed.header, &key, err);
    if (rc == 0)
        rc = fill(app, key, secret, &parsed, err);
    if (rc == 0)
        kc_warn_of_credential(app, &parsed);
    return rc;
}

CC_YIELDS static int store(struct kc_change *change, const json_t *secret, struct cc_err *err) {
    const struct cc_kube *kube = &change->app->kube;
    struct cc_kube_ref ref = kc_ref(change->app, &secret_resource, change->name);
    json_t *present cc_cleanup(cc_json_decref_p) = NULL;
    int rc = cc_kube_get(kube, &ref, &present, err);

    change->result = rc == 0 ? "configured" : "created";
    if (rc != 0)
        return rc == CC_NOT_FOUND || rc == CC_DENIED ? cc_kube_create(kube, &ref, secret, &change->object, err) : rc;
    if (!cc_text_equal(cc_json_text(present, "type"), CC_SECRET_TYPE_CREDENTIAL))
        return cc_err_set(err, CC_INVALID,
                          "Secret %s exists, and its type is not " CC_SECRET_TYPE_CREDENTIAL "; give another name",
                          change->name);
    warn_of_changes(change->app, present, secret);
    cc_json_set_new(present, "data", json_incref(cc_json_member(secret, "data")));
    /* `kubectl apply` has copied the previous key there. */
    json_object_del(cc_json_path(present, "metadata", "annotations", NULL), LAST_APPLIED);
    return cc_kube_update(kube, &ref, present, &change->object, err);
}

CC_YIELDS static int write_secret(struct kc_change *change, struct cc_err *err) {
    json_t *secret cc_cleanup(cc_json_decref_p) =
        json_pack("{s:s, s:s, s:{s:s}, s:s}", "apiVersion", "v1", "kind", "Secret", "metadata", "name", change->name,
                  "type", CC_SECRET_TYPE_CREDENTIAL);
    int rc = ask(change->app, secret, err);

    if (rc == 0)
        rc = store(change, secret, err);
    /* -o prints this object. Other tools also keep copies of a manifest in annotations. */
    json_object_del(change->object, "data");
    json_object_del(cc_json_member(change->object, "metadata"), "annotations");
    return rc;
}

int kc_credential(struct kc_app *app, struct cc_err *err) {
    const struct kc_change_kind kind = {.resource = &secret_resource, .type = "secret", .write = write_secret};

    return kc_apply(app, &kind, app->arguments.names, 1, err);
}
