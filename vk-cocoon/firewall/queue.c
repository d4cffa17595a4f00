#include "firewall/queue.h"

#include <arpa/inet.h>
#include <linux/netfilter/nfnetlink.h>
#include <linux/netfilter/nfnetlink_queue.h>
#include <sys/socket.h>

#include "aio/io.h"
#include "base/file.h"

static void init_request(struct vk_netlink_request *request, uint8_t type, uint16_t flags, uint16_t number) {
    vk_netlink_init(request, NFNL_SUBSYS_QUEUE << 8 | type, flags, &(struct nfgenmsg){.res_id = htons(number)},
                    sizeof(struct nfgenmsg));
}

static int configure(int fd, uint16_t number, struct cc_err *err) {
    struct nfqnl_msg_config_cmd bind = {.command = NFQNL_CFG_CMD_BIND};
    struct nfqnl_msg_config_params copy = {htonl(UINT16_MAX), NFQNL_COPY_PACKET};
    uint32_t unsegmented = htonl(NFQA_CFG_F_GSO);
    struct vk_netlink_request request;

    init_request(&request, NFQNL_MSG_CONFIG, NLM_F_ACK, number);
    vk_netlink_put(&request, NFQA_CFG_CMD, &bind, sizeof bind);
    vk_netlink_put(&request, NFQA_CFG_PARAMS, &copy, sizeof copy);
    vk_netlink_put(&request, NFQA_CFG_FLAGS, &unsegmented, sizeof unsegmented);
    vk_netlink_put(&request, NFQA_CFG_MASK, &unsegmented, sizeof unsegmented);
    return vk_netlink_call(fd, &request, NULL, NULL, err);
}

int vk_queue_open(uint16_t number, struct vk_queue *ret, struct cc_err *err) {
    int fd cc_cleanup(cc_fd_close_p) = -1, bytes = VK_QUEUE_BYTES / 2; /* the kernel doubles it */

    if (vk_netlink_open(NETLINK_NETFILTER, 0, &fd, err) != 0)
        return cc_err_wrap(err, "open netfilter queue %u", number);
    /* In a user namespace, net.core.rmem_max is the limit. A smaller buffer only drops more of a burst. */
    if (setsockopt(fd, SOL_SOCKET, SO_RCVBUFFORCE, &bytes, sizeof bytes) != 0)
        (void)setsockopt(fd, SOL_SOCKET, SO_RCVBUF, &bytes, sizeof bytes);
    if (configure(fd, number, err) != 0 || cc_io_set_nonblocking(fd, err) != 0)
        return cc_err_wrap(err, "open netfilter queue %u", number);
    (void)setsockopt(fd, SOL_NETLINK, NETLINK_NO_ENOBUFS, &(int){1}, sizeof(int));
    *ret = (struct vk_queue){fd, number};
    fd = -1;
    return 0;
}

bool vk_queue_take(const struct vk_queue *queue, uint8_t buffer[VK_QUEUE_MESSAGE_BYTES], struct vk_queued *ret) {
    for (ssize_t count; (count = recv(queue->fd, buffer, VK_QUEUE_MESSAGE_BYTES, 0)) > 0;) {
        const struct nlmsghdr *header = (const void *)buffer;

        /* Besides packets, there are errors about verdicts for packets that the kernel has dropped meanwhile. */
        if (!mnl_nlmsg_ok(header, (int)count) || header->nlmsg_type != (NFNL_SUBSYS_QUEUE << 8 | NFQNL_MSG_PACKET))
            continue;
        struct vk_bytes attributes =
            vk_netlink_attributes((struct vk_bytes){buffer, header->nlmsg_len}, NLMSG_HDRLEN + sizeof(struct nfgenmsg));

        ret->id = ntohl((uint32_t)vk_bytes_int(vk_netlink_find(attributes, NFQA_PACKET_HDR), 0));
        ret->packet = vk_netlink_find(attributes, NFQA_PAYLOAD);
        return true;
    }
    return false;
}

void vk_queue_decide(const struct vk_queue *queue, uint32_t id, uint32_t verdict) {
    struct nfqnl_msg_verdict_hdr decision = {htonl(verdict), htonl(id)};
    struct vk_netlink_request request;

    init_request(&request, NFQNL_MSG_VERDICT, 0, queue->number);
    vk_netlink_put(&request, NFQA_VERDICT_HDR, &decision, sizeof decision);
    (void)send(queue->fd, &request, request.header.nlmsg_len, 0); /* a packet without a verdict does not pass */
}
