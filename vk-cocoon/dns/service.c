#include "dns/service.h"

#include <errno.h>
#include <sys/mman.h>

#include "base/alloc.h"
#include "base/file.h"
#include "dns/standby.h"
#include "dns/table.h"
#include "obs/log.h"

struct vk_dns_service {
    struct vk_dns_service_options options;
    struct cc_arena arena;
    struct vk_dns_servers servers;
    struct vk_dns_sockets sockets;
    int table, last_standby;
    struct vk_dns *forwarder;
    struct vk_dns_standby *standby; /* NULL until there is a guest */
    bool is_stopped;
};

CC_NO_YIELD static bool find(void *firewall, uint32_t source, struct vk_firewall_client *ret) {
    return vk_firewall_find_client(firewall, source, ret);
}

CC_NO_YIELD static bool is_public(void *firewall, uint32_t address) {
    return !cc_addresses_contain(vk_firewall_private_addresses(firewall), address);
}

CC_YIELDS static int allow(void *firewall, uint32_t source, uint64_t serial, struct vk_resolution resolution,
                           struct cc_err *err) {
    return vk_firewall_allow_resolved(firewall, source, serial, resolution, err);
}

int vk_dns_service_open(const struct vk_dns_service_options *options, struct vk_dns_service **ret, struct cc_err *err) {
    struct vk_dns_service *service = CC_NEW(struct vk_dns_service);

    *service = (struct vk_dns_service){.options = *options,
                                       .sockets = VK_DNS_SOCKETS_CLOSED,
                                       .table = memfd_create("cocoon-dns", MFD_CLOEXEC),
                                       .last_standby = -1};
    int rc = service->table < 0
                 ? cc_err_errno(err, errno, "create the guests' table for the process cocoon-dns")
                 : vk_dns_sockets_open(options->network->dns_port, &service->sockets, &service->last_standby, err);

    if (rc != 0) {
        vk_dns_service_free(service);
        return rc;
    }
    service->servers = vk_dns_servers_find(options->network, options->roots, &service->arena);
    *ret = service;
    return 0;
}

/* The last standby is dismissed before the next one starts. In the other order, a crash would leave two, and the one
 * that no agent finds would serve outdated rights for ever. */
void vk_dns_service_update(struct vk_dns_service *service) {
    static const struct vk_dns_guests_ops ops = {find, is_public, allow};
    struct cc_err err = {0};
    size_t guests = 0;

    if (!service)
        return;
    const struct vk_dns_service_options *options = &service->options;

    vk_dns_servers_refresh(&service->servers, options->network, options->roots);
    if (vk_dns_table_write(service->table, &service->servers, options->firewall, &guests, &err) != 0)
        cc_log_warn("guests would resolve no names while this agent restarts", CC_KV("error", err.msg));
    vk_dns_sockets_dismiss(&service->last_standby);
    if (!service->forwarder && !service->is_stopped)
        service->forwarder = vk_dns_start(&(struct vk_dns_options){.loop = options->loop,
                                                                   .guests = {&ops, options->firewall},
                                                                   .events = options->events,
                                                                   .servers = &service->servers,
                                                                   .sockets = service->sockets});
    if (!service->standby && guests > 0)
        service->standby = vk_dns_standby_new(
            &(struct vk_dns_standby_options){options->loop, service->sockets, service->table, options->namespaces});
}

struct vk_dns *vk_dns_service_forwarder(const struct vk_dns_service *service) {
    return service ? service->forwarder : NULL;
}

void vk_dns_service_stop(struct vk_dns_service *service) {
    if (!service)
        return;
    service->is_stopped = true;
    vk_dns_free(cc_take(service->forwarder));
}

void vk_dns_service_free(struct vk_dns_service *service) {
    if (!service)
        return;
    vk_dns_standby_release(service->standby);
    vk_dns_sockets_close(&service->sockets);
    cc_fd_close(service->last_standby);
    cc_fd_close(service->table);
    cc_arena_done(&service->arena);
    free(service);
}
