#include "firewall/links.h"

#include <arpa/inet.h>
#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <fnmatch.h>
#include <linux/if_bridge.h>
#include <linux/net_namespace.h>
#include <linux/rtnetlink.h>
#include <string.h>
#include <sys/ioctl.h>

#include "base/alloc.h"
#include "base/file.h"

#define LIST_ATTEMPTS 20

static void init_request(struct vk_netlink_request *request, uint16_t type, uint16_t flags, int index) {
    vk_netlink_init(request, type, flags, &(struct ifinfomsg){.ifi_index = index}, sizeof(struct ifinfomsg));
}

static uint32_t address_of(const struct vk_link *link, unsigned long which) {
    int fd cc_cleanup(cc_fd_close_p) = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    struct sockaddr_in address = {0};
    struct ifreq request = {0};

    memcpy(request.ifr_name, link->name, sizeof link->name);
    if (fd >= 0 && ioctl(fd, which, &request) == 0)
        memcpy(&address, &request.ifr_addr, sizeof address);
    return ntohl(address.sin_addr.s_addr);
}

CC_NO_YIELD static void add_link(void *ctx, struct vk_bytes message) {
    struct vk_links *links = ctx;
    struct ifinfomsg head;
    struct vk_bytes attributes = vk_netlink_attributes(message, sizeof head);
    struct vk_bytes info = vk_netlink_find(attributes, IFLA_LINKINFO), name = vk_netlink_find(attributes, IFLA_IFNAME);
    bool is_port = vk_bytes_equal(vk_netlink_find(info, IFLA_INFO_SLAVE_KIND), "bridge");

    if (!name.data || name.count > IF_NAMESIZE ||
        (!is_port && !vk_bytes_equal(vk_netlink_find(info, IFLA_INFO_KIND), "bridge")))
        return;
    memcpy(&head, message.data, sizeof head);
    struct vk_link link = {.index = head.ifi_index,
                           .bridge = is_port ? vk_bytes_int(vk_netlink_find(attributes, IFLA_MASTER), 0) : 0,
                           .peer_index = vk_bytes_int(vk_netlink_find(attributes, IFLA_LINK), -1),
                           .peer_namespace = vk_bytes_int(vk_netlink_find(attributes, IFLA_LINK_NETNSID), -1)};

    memcpy(link.name, name.data, name.count);
    link.address = is_port ? 0 : address_of(&link, SIOCGIFADDR);
    link.mask = link.address ? address_of(&link, SIOCGIFNETMASK) : 0;
    links->items = cc_xrealloc(links->items, (links->count + 1) * sizeof link);
    links->items[links->count++] = link;
}

int vk_links_list(int fd, struct vk_links *ret, struct cc_err *err) {
    struct vk_netlink_request request;
    int rc = CC_CONFLICT;

    *ret = (struct vk_links){0};
    init_request(&request, RTM_GETLINK, NLM_F_DUMP, 0);
    vk_netlink_put(&request, IFLA_EXT_MASK, &(uint32_t){RTEXT_FILTER_SKIP_STATS}, sizeof(uint32_t));
    for (int i = 0; rc == CC_CONFLICT && i < LIST_ATTEMPTS; i++) {
        ret->count = 0;
        rc = vk_netlink_call(fd, &request, add_link, ret, err);
    }
    return rc == 0 ? 0 : cc_err_wrap(err, "list the host's interfaces");
}

CC_NO_YIELD static void read_mac(void *mac, struct vk_bytes message) {
    *(uint64_t *)mac =
        vk_bytes_big_endian(vk_netlink_find(vk_netlink_attributes(message, sizeof(struct ifinfomsg)), IFLA_ADDRESS));
}

int vk_link_peer_mac(int fd, const struct vk_link *link, const char *name, uint64_t *ret, struct cc_err *err) {
    struct vk_netlink_request request;

    *ret = 0;
    if (link->peer_namespace < 0 || (name && strlen(name) >= IF_NAMESIZE))
        return 0;
    init_request(&request, RTM_GETLINK, NLM_F_ACK, name ? 0 : link->peer_index);
    vk_netlink_put(&request, IFLA_TARGET_NETNSID, &link->peer_namespace, sizeof link->peer_namespace);
    if (name)
        vk_netlink_put(&request, IFLA_IFNAME, name, strlen(name) + 1);
    int rc = vk_netlink_call(fd, &request, read_mac, ret, err);

    /* EINVAL: the namespace is being deleted. */
    return rc == 0 || rc == CC_NOT_FOUND || err->status == EINVAL
               ? 0
               : cc_err_wrap(err, "inspect the peer of %s", link->name);
}

CC_NO_YIELD static void read_namespace_id(void *id, struct vk_bytes message) {
    *(int *)id =
        vk_bytes_int(vk_netlink_find(vk_netlink_attributes(message, sizeof(struct rtgenmsg)), NETNSA_NSID), -1);
}

static int namespace_id(int fd, DIR *directory, const char *name) {
    int namespace cc_cleanup(cc_fd_close_p) = openat(dirfd(directory), name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    struct vk_netlink_request request;
    int id = -1;

    vk_netlink_init(&request, RTM_GETNSID, NLM_F_ACK, &(struct rtgenmsg){0}, sizeof(struct rtgenmsg));
    vk_netlink_put(&request, NETNSA_FD, &namespace, sizeof namespace);
    return vk_netlink_call(fd, &request, read_namespace_id, &id, NULL) == 0 ? id : -1;
}

static bool has_namespace(int fd, const char *run_directory, const char *folder, const char *pattern, int id) {
    char *path cc_cleanup(cc_free_p) = cc_xasprintf("%s/%s", run_directory, folder);
    DIR *directory = opendir(path);
    bool is_found = false;

    if (!directory)
        return false;
    for (const struct dirent *entry = readdir(directory); entry && !is_found; entry = readdir(directory))
        is_found = fnmatch(pattern, entry->d_name, FNM_PERIOD) == 0 && namespace_id(fd, directory, entry->d_name) == id;
    closedir(directory);
    return is_found;
}

/* containerd, CRI-O and Podman end the name with a UUID. The id of a VM has no hyphen. */
bool vk_link_is_of_container(int fd, const struct vk_link *link, const char *run_directory) {
    return link->peer_namespace >= 0 && (has_namespace(fd, run_directory, "netns", "*-*-*-*-*", link->peer_namespace) ||
                                         has_namespace(fd, run_directory, "docker/netns", "*", link->peer_namespace));
}

int vk_bridge_configure(int fd, int bridge, bool filters, struct cc_err *err) {
    struct vk_netlink_request request;
    struct br_boolopt_multi no_learning = {1U << BR_BOOLOPT_NO_LL_LEARN, 1U << BR_BOOLOPT_NO_LL_LEARN};

    init_request(&request, RTM_NEWLINK, NLM_F_ACK, bridge);
    struct nlattr *info = mnl_attr_nest_start(&request.header, IFLA_LINKINFO);

    vk_netlink_put(&request, IFLA_INFO_KIND, "bridge", sizeof "bridge");
    struct nlattr *data = mnl_attr_nest_start(&request.header, IFLA_INFO_DATA);

    vk_netlink_put(&request, IFLA_BR_MULTI_BOOLOPT, &no_learning, sizeof no_learning);
    if (filters)
        vk_netlink_put(&request, IFLA_BR_NF_CALL_IPTABLES, &(uint8_t){1}, 1);
    mnl_attr_nest_end(&request.header, data);
    mnl_attr_nest_end(&request.header, info);
    return vk_netlink_call(fd, &request, NULL, NULL, err) == 0 ? 0 : cc_err_wrap(err, "configure the guests' bridge");
}
