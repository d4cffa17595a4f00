/* GET /containerLogs/{namespace}/{pod}/{container}. */
#ifndef VK_KUBELET_LOGS_H
#define VK_KUBELET_LOGS_H

#include <stdbool.h>
#include <stdint.h>

#include "base/attributes.h"
#include "base/buf.h"
#include "base/error.h"
#include "base/time.h"
#include "http/server.h"
#include "kubelet/host.h"

#define VK_LOG_LINES_DEFAULT 200
#define VK_LOG_LINES_MAX 100000
#define VK_LOG_SINCE_LINES 10000                    /* asked for when only a time is given */
#define VK_LOG_BYTES_MAX ((size_t)16 * 1024 * 1024) /* of one answer of the CLI */
#define VK_LOG_FOLLOW_LINES 1000                    /* asked for at each look while following */
#define VK_LOG_FOLLOW_MS 2000                       /* between looks */
#define VK_LOG_CALL_MS 30000

/* -1 = absent. */
struct vk_log_query {
    int64_t tail_lines, limit_bytes, since_seconds;
    bool follow, previous, timestamps, has_since_time;
    struct cc_wall since_time;
};
/* INVALID names the parameter. Pure. */
CC_MUST_USE int vk_log_query_parse(const struct cc_http_server_request *request, struct vk_log_query *ret,
                                   struct cc_err *err);
/* How many bytes at the start of `now` were seen before, at the end of `before`: whole lines that overlap. 0 when
 * nothing does. Pure. */
size_t vk_log_overlap(const char *before, size_t before_bytes, const char *now, size_t now_bytes);
/* Where the last lines start; lines > 0. Pure. */
size_t vk_log_tail(const char *text, size_t bytes, int64_t lines);
/* Where the first line starts that was written from_ms after the VMM's own start or later. Lines of cloud-hypervisor
 * begin with that time; one without belongs to the line before. False if there are lines, and none has a time. Pure. */
bool vk_log_since(const char *text, double from_ms, size_t *ret);
/* The same for sinceSeconds and sinceTime; 0 without them. Also false if the VMM's start is not known. */
bool vk_log_start(const struct vk_log_query *query, const struct vk_vm *vm, const char *text, size_t *ret);

/* Answers the request. A parameter that this log cannot honour is refused with 400. */
CC_YIELDS void vk_logs_serve(const struct vk_kubelet_host *host, const char *namespace, const char *name,
                             const char *container, const struct cc_http_server_request *request,
                             struct cc_http_server_response *response);

#endif
