/* Turns successive descriptions of the two tables into nft scripts that hold only the differences. Pure.
 *
 * Between begin and finish, describe every object that should exist, each once. The rest is deleted. */
#ifndef VK_FIREWALL_SCRIPT_H
#define VK_FIREWALL_SCRIPT_H

#include <stdint.h>

#include "base/buf.h"

#define VK_TABLE_NAME "cocoon"
#define VK_DOTTED "%u.%u.%u.%u"
#define VK_OCTETS(address) (address) >> 24, (address) >> 16 & 255, (address) >> 8 & 255, (address) & 255
enum vk_table { VK_TABLE_BRIDGE, VK_TABLE_INET };

struct vk_script;
struct vk_script *vk_script_new(void);
void vk_script_free(struct vk_script *script);
/* What the kernel has is unknown: the next script replaces both tables, as the first one does. */
void vk_script_reset(struct vk_script *script);
/* Deletes both tables, if they exist. */
extern const char vk_script_removal[];

void vk_script_begin(struct vk_script *script);
/* The script, "" if nothing differs; the caller frees it. If it is not applied, call vk_script_reset. */
char *vk_script_finish(struct vk_script *script);

/* hook: "type ... priority N" of a base chain, or NULL. Each of the rules ends with a newline. */
void vk_script_chain(struct vk_script *script, enum vk_table table, const char *name, const char *hook,
                     const char *rules);
/* A verdict map or a set whose elements are described one by one. type: an expression of its key's type, such as
 * "ip daddr", with any further statements. */
void vk_script_map(struct vk_script *script, enum vk_table table, const char *name, const char *type);
/* True when the set is empty, because it is new or its version has changed. */
bool vk_script_set(struct vk_script *script, enum vk_table table, const char *name, const char *type, uint64_t version);
/* Fills such a set. elements: each followed by a comma. */
void vk_script_fill(struct vk_script *script, enum vk_table table, const char *name, const char *elements);
/* chain: to jump to, in a map; otherwise NULL. A new version recreates the element, which resets its counter. */
void vk_script_element(struct vk_script *script, enum vk_table table, const char *set, const char *key,
                       const char *chain, uint64_t version);

/* Objects that are costly to describe, and never change under their names. Zeroed storage is empty. */
struct vk_script_group {
    struct vk_script_object **objects;
    size_t count;
    uint64_t round;
};
/* True: the group's objects are kept. False: describe them, then call vk_script_end_group. */
bool vk_script_keep_group(struct vk_script *script, struct vk_script_group *group);
void vk_script_end_group(struct vk_script *script);
void vk_script_group_done(struct vk_script_group *group); /* leaves it empty */

#endif
