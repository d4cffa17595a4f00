/* What cocoon's output is taken to mean: the only place where its texts are looked at. Pure.
 *
 * A bare "not found" must never match: "executable file not found in $PATH" or "config file not found" says nothing
 * about a VM. Whatever is not in this table is inconclusive. */
#ifndef VK_RUNTIME_CLI_PHRASES_H
#define VK_RUNTIME_CLI_PHRASES_H

#include <stdbool.h>

#include "base/arena.h"

#define VK_DHCP_NETWORK "cocoon-dhcp" /* the name of the CNI configuration that cocoon-net writes */

enum vk_phrase {
    VK_PHRASE_VM_ABSENT,
    VK_PHRASE_SNAPSHOT_ABSENT,
    VK_PHRASE_IMAGE_ABSENT,
    VK_PHRASE_SNAPSHOT_NAME_TAKEN,
    VK_PHRASE_SNAPSHOT_LOCKED,
    VK_PHRASE_NO_DHCP_NETWORK,
    VK_PHRASE_NO_HIBERNATE,
    VK_PHRASE_UNKNOWN_WORD, /* a verb or flag that this cocoon does not have */
    VK_PHRASE_MODE_REFUSED, /* the restore mode, by cocoon or by the hypervisor */
};
/* Substring match, ASCII case-insensitive. */
bool vk_output_says(const char *output, enum vk_phrase phrase);
/* From the last line that starts with "Error:" to the end, without the log lines before it; all when there is none. */
const char *vk_output_error(const char *output);
/* Who holds the name after a failed save: the id that the output names, else the snapshot's own name.
 */
const char *vk_snapshot_holder(const char *output, const char *snapshot, struct cc_arena *arena);
/* Old versions print a sentence in place of an empty JSON list. */
bool vk_output_is_empty_list(const char *output);

#endif
