#include "cluster/connection.h"

#include "base/alloc.h"
#include "base/buf.h"
#include "base/file.h"
#include "base/text.h"
#include "http/url.h"

static int set_server(struct cc_kube_config *config, const char *text, struct cc_err *err) {
    struct cc_url url;

    if (!cc_text_contains(text, "://"))
        text = cc_arena_printf(&config->arena, "https://%s", text);
    int rc = cc_url_parse(text, &config->arena, &url, err);
    if (rc != 0) {
        cc_err_wrap(err, "--server");
        return rc;
    }
    if (url.query)
        return cc_err_set(err, CC_INVALID, "--server: the URL must not have a query");
    size_t length = strlen(url.path);
    while (length > 0 && url.path[length - 1] == '/')
        length--;
    config->server = cc_arena_printf(&config->arena, "%s://%s%.*s", url.scheme,
                                     cc_url_host_port(url.host, url.port, &config->arena), (int)length, url.path);
    /* As in kubectl: the name belongs to the server that was replaced, and stored credentials need TLS. */
    config->tls_server_name = NULL;
    if (cc_text_equal(url.scheme, "http")) {
        config->token = config->token_file = config->username = config->password = NULL;
        config->exec = NULL;
    }
    return 0;
}

static int set_authority(struct cc_kube_config *config, const char *path, struct cc_err *err) {
    struct cc_buf text cc_cleanup(cc_buf_done);

    cc_buf_init(&text, CC_KUBE_CREDENTIAL_BYTES_MAX);
    int rc = cc_file_read(path, &text, err);
    if (rc != 0) {
        cc_err_wrap(err, "--certificate-authority");
        return rc;
    }
    config->ca_pem = cc_arena_strdup(&config->arena, text.data);
    config->ca_file = path;
    config->insecure = false;
    return 0;
}

/* A credential on the command line replaces all of the kubeconfig's: the API server would prefer a certificate that is
 * left in place to the token that was asked for. */
static void set_credentials(struct cc_kube_config *config, const struct kc_connection *flags) {
    if (!flags->token && !flags->client_certificate)
        return;
    config->exec = NULL;
    config->token_file = config->username = config->password = config->certificate_pem = config->key_pem = NULL;
    config->token = flags->token;
    config->certificate_file = flags->client_certificate;
    config->key_file = flags->client_key;
}

static int set_impersonation(struct cc_kube_config *config, const struct kc_connection *flags, struct cc_err *err) {
    config->impersonate_user = cc_text_or(flags->as_user, config->impersonate_user);
    config->impersonate_uid = cc_text_or(flags->as_uid, config->impersonate_uid);
    if (flags->as_group_count > 0)
        config->impersonate_groups = (struct cc_strlist){0};
    for (int i = 0; i < flags->as_group_count; i++)
        cc_strlist_add(&config->impersonate_groups, &config->arena, flags->as_groups[i]);
    if (!config->impersonate_user && (flags->as_uid || flags->as_group_count > 0))
        return cc_err_set(err, CC_INVALID, "--as-group and --as-uid need a user; add --as");
    return 0;
}

static int override(struct cc_kube_config *config, const struct kc_connection *flags, struct cc_err *err) {
    int rc = flags->server ? set_server(config, flags->server, err) : 0;

    if (rc == 0 && flags->certificate_authority)
        rc = set_authority(config, flags->certificate_authority, err);
    if (rc != 0)
        return rc;
    if (flags->insecure) {
        config->insecure = true;
        config->ca_pem = config->ca_file = NULL;
    }
    config->tls_server_name = cc_text_or(flags->tls_server_name, config->tls_server_name);
    set_credentials(config, flags);
    return set_impersonation(config, flags, err);
}

int kc_connection_load(const struct kc_connection *flags, struct cc_kube_config **ret, struct cc_err *err) {
    struct cc_kube_config_sources sources = {.flag = flags->kubeconfig, .context = flags->context};
    struct cc_kube_config *config cc_cleanup(cc_kube_config_free_p) = NULL;
    int rc = cc_kube_config_load(&sources, &config, err);

    if (rc == CC_NOT_FOUND && flags->server && !flags->kubeconfig && !flags->context) {
        config = CC_NEW(struct cc_kube_config);
        config->source = "the command line";
        config->namespace = "default";
        rc = 0;
    }
    if (rc == 0)
        rc = override(config, flags, err);
    if (rc == 0)
        *ret = cc_take(config);
    return rc;
}
