/* How a host keeps its agent and its network until its removal finds nothing that a guest needs. */
#ifndef CC_META_HOST_REMOVAL_H
#define CC_META_HOST_REMOVAL_H

/* A label of a host's own Node. With the value "remove", an administrator asks for the removal. */
#define CC_KEY_VM_HOST "cocoonstack.io/vm-host"
/* A label of that Node, written by the operator. The DaemonSets vk-cocoon and cocoon-network stay while it is there. */
#define CC_KEY_KEEP_AGENT "cocoonstack.io/keep-agent"
/* The exit status of `cocoon-host check` and `remove` on a prepared host that may hold a guest's state. */
#define CC_EXIT_HOST_IN_USE 3

#endif
