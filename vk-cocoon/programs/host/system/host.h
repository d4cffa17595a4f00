/* The host that cocoon-host works on, and the layout of its directory there. */
#ifndef CH_SYSTEM_HOST_H
#define CH_SYSTEM_HOST_H

#include "aio/loop.h"
#include "base/arena.h"
#include "kube/client.h"

#define CH_TOOLS "tools"             /* the CLI and what it runs; replaced by each upgrade */
#define CH_SPARE_TOOLS "tools.spare" /* the next ones while they are copied, then the previous ones */
#define CH_HYPERVISOR "hypervisor"   /* never replaced; it marks a host that is prepared with the CLI */
#define CH_RUNTIME "runtime"         /* without that, this file marks a prepared host and names its runtime */
#define CH_BUNDLES "qemu"            /* see programs/bundles.h; in the image, it is one bundle */
#define CH_QEMU_TOOLS "qemu-tools"   /* only in the image: CH_TOOLS for cocoon-qemu */
#define CH_CNI "cni"
#define CH_CONFLIST CH_CNI "/cocoon-guests.conflist"
#define CH_ADDRESSES CH_CNI "/addresses" /* of the plugin host-local */

/* Strings are borrowed from the command line. Both directories have the same path here and on the host. */
struct ch_host {
    struct cc_loop *loop;
    struct cc_kube kube; /* only for `network`, `check` and `remove` */
    const char *directory, *root_directory;
    const char *source;    /* the image's directories to install */
    const char *runtime;   /* for a host that is not yet prepared: "cli" or "qemu" */
    const char *host_root; /* the host's "/" */
    const char *node, *namespace, *range, *mtu, *dns_port, *pod_cidrs;
};

/* A path in the host's directory, in the arena. */
static inline const char *ch_path(const struct ch_host *host, const char *name, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s/%s", host->directory, name);
}

/* Likewise in the image. */
static inline const char *ch_source_path(const struct ch_host *host, const char *name, struct cc_arena *arena) {
    return cc_arena_printf(arena, "%s/%s", host->source, name);
}

#endif
