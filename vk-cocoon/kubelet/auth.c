#include "kubelet/auth.h"

#include <string.h>

#include "base/alloc.h"
#include "base/text.h"

static bool is_below(const char *path, const char *prefix) {
    size_t length = strlen(prefix);
    return strncmp(path, prefix, length) == 0 && (path[length] == '\0' || path[length] == '/');
}

static const char *verb_of(const char *method) {
    static const struct {
        const char *method, *verb;
    } verbs[] = {{"GET", "get"},    {"HEAD", "get"},    {"POST", "create"},
                 {"PUT", "update"}, {"PATCH", "patch"}, {"DELETE", "delete"}};
    for (size_t i = 0; i < CC_ARRAY_LENGTH(verbs); i++)
        if (cc_text_equal(verbs[i].method, method))
            return verbs[i].verb;
    return ""; /* as with Go's kubelet: nobody is granted that but who may do everything */
}

struct vk_auth_attributes vk_auth_attributes_of(const char *method, const char *path) {
    static const struct {
        const char *prefix, *first, *second;
    } rules[] = {
        {"/stats", "stats", NULL},  {"/metrics", "metrics", NULL},     {"/logs", "log", NULL},
        {"/pods", "pods", "proxy"}, {"/runningpods", "pods", "proxy"}, {"/healthz", "healthz", "proxy"},
    };
    for (size_t i = 0; i < CC_ARRAY_LENGTH(rules); i++)
        if (is_below(path, rules[i].prefix))
            return (struct vk_auth_attributes){
                verb_of(method), {rules[i].first, rules[i].second}, rules[i].second ? 2 : 1};
    /* A WebSocket upgrade is a GET; that a command runs, or a port is opened, needs the same right in any dress. */
    bool acts = is_below(path, "/exec") || is_below(path, "/attach") || is_below(path, "/portForward") ||
                is_below(path, "/run");
    return (struct vk_auth_attributes){acts ? "create" : verb_of(method), {"proxy"}, 1};
}

int vk_auth_check(struct cc_logins *logins, const char *node_name, const struct cc_http_server_request *request,
                  char **ret_user, struct cc_err *err) {
    struct vk_auth_attributes attributes = vk_auth_attributes_of(request->method, request->path);
    struct cc_login_right rights[CC_ARRAY_LENGTH(attributes.subresources)] = {};
    for (size_t i = 0; i < attributes.count; i++)
        rights[i] = (struct cc_login_right){
            .verb = attributes.verb, .node = node_name, .subresource = attributes.subresources[i]};
    return cc_logins_check(logins, request, rights, attributes.count, ret_user, err);
}
