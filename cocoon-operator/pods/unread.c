#include "pods/unread.h"

static const struct cc_kube_unread container[] = {
    {"args", NULL},
    {"command", NULL},
    {"env", NULL},
    {"imagePullPolicy", NULL},
    {"livenessProbe", NULL},
    {"ports", NULL},
    {"readinessProbe", NULL},
    {"securityContext", NULL},
    {"terminationMessagePath", NULL},
    {"terminationMessagePolicy", NULL},
    {"volumeMounts", NULL},
    {NULL, NULL},
};
static const struct cc_kube_unread spec[] = {
    {"containers", container},     {"dnsPolicy", NULL},        {"enableServiceLinks", NULL},
    {"initContainers", container}, {"preemptionPolicy", NULL}, {"priority", NULL},
    {"schedulerName", NULL},       {"securityContext", NULL},  {"terminationGracePeriodSeconds", NULL},
    {"tolerations", NULL},         {"volumes", NULL},          {NULL, NULL},
};
static const struct cc_kube_unread condition[] = {{"lastProbeTime", NULL}, {"observedGeneration", NULL}, {NULL, NULL}};
static const struct cc_kube_unread container_status[] = {
    {"image", NULL}, {"lastState", NULL}, {"resources", NULL}, {"volumeMounts", NULL}, {NULL, NULL},
};
static const struct cc_kube_unread status[] = {
    {"conditions", condition},
    {"containerStatuses", container_status},
    {"hostIPs", NULL},
    {"initContainerStatuses", NULL},
    {"podIPs", NULL},
    {"qosClass", NULL},
    {NULL, NULL},
};

const struct cc_kube_unread op_unread_of_pods[] = {{"spec", spec}, {"status", status}, {NULL, NULL}};
