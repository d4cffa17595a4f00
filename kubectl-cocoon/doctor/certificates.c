/* The part of the check `kubelet` that names the agents' pending and denied requests for serving certificates. */
#include "doctor/checks.h"

#include "base/json.h"
#include "base/text.h"

#define REQUESTS_SHOWN_MAX 20

static const struct cc_kube_resource requests = {.api_version = "certificates.k8s.io/v1",
                                                 .kind = "CertificateSigningRequest",
                                                 .plural = "certificatesigningrequests"};

struct survey {
    struct cc_arena *arena;
    const char *agent; /* the user, which the API server records */
    struct cc_strlist pending;
    struct cc_strmap denied; /* the approver's message by the request's name */
};

/* Borrowed; NULL if the request was not denied. */
static const char *denial_of(const json_t *conditions) {
    const json_t *condition;
    size_t i;

    json_array_foreach (conditions, i, condition)
        if (cc_text_equal(cc_json_text(condition, "type"), "Denied"))
            return cc_text_or(cc_json_text(condition, "message"),
                              cc_text_or(cc_json_text(condition, "reason"), "no cause is given"));
    return NULL;
}

static int add_request(void *ctx, const json_t *request, struct cc_err *err CC_UNUSED) {
    struct survey *survey = ctx;
    const json_t *spec = cc_json_member(request, "spec");
    const char *name = cc_text_or(cc_json_text(cc_json_member(request, "metadata"), "name"), "");
    const json_t *conditions = cc_json_path(request, "status", "conditions", NULL);
    const char *denial = denial_of(conditions);

    /* The API server accepts almost any name for this kind, and ours goes into a command. */
    if (!cc_text_equal(cc_json_text(spec, "username"), survey->agent) ||
        !cc_text_equal(cc_json_text(spec, "signerName"), "kubernetes.io/kubelet-serving") ||
        !cc_name_is_dns1123_subdomain(name))
        return 0;
    if (denial)
        cc_strmap_set(&survey->denied, survey->arena, name, denial);
    else if (json_array_size(conditions) == 0)
        cc_strlist_add_unique(&survey->pending, survey->arena, cc_arena_strdup(survey->arena, name));
    return 0;
}

void kc_doctor_check_certificates(struct kc_doctor *doctor) {
    struct cc_arena *arena = &doctor->app->arena;
    const char *namespace = kc_doctor_node_namespace(doctor);
    struct survey survey = {.arena = arena,
                            .agent = cc_arena_printf(arena, "system:serviceaccount:%s:vk-cocoon", namespace)};
    struct cc_err why = {0};

    if (cc_kube_list(&doctor->app->kube, &(struct cc_kube_selection){.resource = &requests}, add_request, NULL, &survey,
                     NULL, &why) != 0)
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_SKIPPED, NULL, "not checked: %s", why.msg);
    for (size_t i = 0; i < survey.denied.count && i < REQUESTS_SHOWN_MAX; i++)
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_WARNING,
                      "make the approver leave the agents' requests alone; kubelet-csr-approver needs "
                      "ignoreNonSystemNode=true. A denial is final, and the agent asks again after an hour",
                      "an agent's request %s for a serving certificate was denied (%zu of %zu): %s",
                      survey.denied.items[i].key, i + 1, survey.denied.count, survey.denied.items[i].value);
    for (size_t i = 0; i < survey.pending.count && i < REQUESTS_SHOWN_MAX; i++) {
        const char *name = survey.pending.items[i];

        /* A host may ask for any name, such as the API server's. */
        kc_doctor_add(doctor, KC_CHECK_KUBELET, KC_WARNING,
                      cc_arena_printf(arena,
                                      "if `kubectl describe csr %s` shows only a virtual Node's name, its host's "
                                      "address and 127.0.0.1, run `kubectl certificate approve %s`",
                                      name, name),
                      "an agent's request %s for a serving certificate is pending (%zu of %zu); logs and exec need it "
                      "if the API server verifies kubelets",
                      name, i + 1, survey.pending.count);
    }
}
