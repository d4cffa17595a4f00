#include "firewall/unused.h"

#include "base/file.h"
#include "firewall/batch.h"
#include "firewall/nft.h"
#include "obs/log.h"

#define NAME VK_TABLE_NAME "_addresses"
#define TABLE "inet " NAME
#define SET "opened"
#define SCRIPT_BYTES 32768

/* A connection is stored at the end of one of two hooks. Between DNAT and SNAT its packet shows both real ends. */
#define CHAIN(hook)                                                                                                    \
    "add chain " TABLE " " hook " { type filter hook " hook " priority 90; }\n"                                        \
    "add rule " TABLE " " hook " ct status confirmed accept\n"                                                         \
    "add rule " TABLE " " hook " ip saddr @" SET "\n"                                                                  \
    "add rule " TABLE " " hook " ip daddr @" SET "\n"
static const char declarations[] =
    "add table " TABLE " { flags owner; }\n"
    "add set " TABLE " " SET " { typeof ip daddr; counter; }\n" CHAIN("input") CHAIN("postrouting");

static size_t block_count(const struct vk_unused *unused) {
    return unused->added < VK_UNUSED_BLOCKS ? unused->added : VK_UNUSED_BLOCKS;
}

/* NULL = it is not watched. */
static bool *mark_of(struct vk_unused *unused, uint32_t address) {
    for (struct vk_unused_block *block = unused->blocks; block < unused->blocks + block_count(unused); block++) {
        if (address - block->first < VK_UNUSED_BLOCK_SIZE)
            return &block->is_used[address - block->first];
    }
    return NULL;
}

CC_NO_YIELD static void mark_used(void *unused, uint32_t address) {
    bool *is_used = mark_of(unused, address);

    if (is_used)
        *is_used = true;
}

static bool restart_counting(struct vk_unused *unused) {
    struct cc_buf script cc_cleanup(cc_buf_done);
    struct cc_err err = {0};

    cc_buf_init(&script, SCRIPT_BYTES);
    cc_buf_puts(&script, unused->is_open ? "flush set " TABLE " " SET "\n" : declarations);
    cc_buf_puts(&script, "add element " TABLE " " SET " { ");
    for (size_t i = 0; i < block_count(unused); i++) {
        uint32_t first = unused->blocks[i].first;

        unused->blocks[i] = (struct vk_unused_block){.first = first};
        for (uint32_t last = 0; last < VK_UNUSED_BLOCK_SIZE; last++)
            cc_buf_printf(&script, VK_DOTTED ",", VK_OCTETS(first + last));
    }
    cc_buf_puts(&script, " }\n");
    unused->is_open = unused->is_open || vk_netlink_open(NETLINK_NETFILTER, 0, &unused->fd, &err) == 0;
    if (unused->is_open && vk_batch_apply(unused->fd, script.data, &err) == 0)
        return true;
    cc_log_debug("cannot install the table " NAME ", so each launch scans the connections", CC_KV("error", err.msg));
    vk_unused_done(unused);
    return false;
}

int vk_unused_scan(struct vk_unused *unused, const int fds[2], struct vk_connection_filter filter, struct cc_err *err) {
    for (size_t i = 0; filter.either_end && i < filter.either_end->count; i++) {
        uint32_t address = filter.either_end->ranges[i].last;

        if (!mark_of(unused, address))
            unused->blocks[unused->added++ % VK_UNUSED_BLOCKS].first = address - address % VK_UNUSED_BLOCK_SIZE;
    }
    unused->is_known = false;
    bool is_counting = unused->added > 0 && restart_counting(unused);
    int rc = vk_conntrack_delete(fds, filter, mark_used, unused, err);

    unused->is_known = is_counting && rc == 0;
    return rc;
}

bool vk_unused_take(struct vk_unused *unused, uint32_t address) {
    bool *is_used = unused->is_known ? mark_of(unused, address) : NULL;

    if (!is_used || *is_used)
        return false;
    *is_used = true;
    return vk_nft_is_uncounted(unused->fd, NAME, SET, address);
}

void vk_unused_done(struct vk_unused *unused) {
    if (unused->is_open)
        cc_fd_close(unused->fd);
    *unused = (struct vk_unused){0};
}
