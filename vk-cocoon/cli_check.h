/* Checks the installed cocoon CLI, at start and periodically, and puts the result into words for the Node and the log.
 *
 * Only a help text that lacks something essential makes the Node not Ready. A check that fails changes nothing. */
#ifndef VK_CLI_CHECK_H
#define VK_CLI_CHECK_H

#include <stdbool.h>

#include "node/node_object.h"
#include "runtime/cocoon_cli.h"

#define VK_CLI_CHECK_MS 300000
#define VK_CLI_RECHECK_MS 10000 /* until a check has found a supported cocoon */
#define VK_CLI_FEATURES_MESSAGE_BYTES 2048

/* Fill in the first three fields and zero the rest. */
struct vk_cli_check {
    struct vk_cocoon_cli *cli; /* borrowed */
    const char *binary;        /* for messages; borrowed */
    bool saves_only;           /* VK_HIBERNATE_METHOD=save */
    bool has_result;
    struct vk_cli_features features; /* of the last result */
    struct cc_err failure;           /* of the last check that failed */
    struct vk_node_runtime status;
    char features_message[VK_CLI_FEATURES_MESSAGE_BYTES];
};

/* Checks once and updates status. */
CC_YIELDS void vk_cli_check_run(struct vk_cli_check *check);
/* Waits until the next check is due, then runs it. CC_CANCELED when cancelled. */
CC_YIELDS CC_MUST_USE int vk_cli_check_next(struct vk_cli_check *check, struct cc_err *err);
bool vk_cli_check_has_passed(const struct vk_cli_check *check);

#endif
