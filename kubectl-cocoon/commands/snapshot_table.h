/* CocoonSnapshots, as `kubectl cocoon snapshots` shows them. Nothing here yields. */
#ifndef KC_COMMANDS_SNAPSHOT_TABLE_H
#define KC_COMMANDS_SNAPSHOT_TABLE_H

#include "api/cocoonsnapshot.h"
#include "cluster/context.h"
#include "kube/watch_cache.h"

/* set: the one of that name, or NULL when it does not exist. */
bool kc_snapshot_belongs_to(const struct cc_cocoonsnapshot *snapshot, const char *set_name,
                            const struct cc_cocoonset *set);
/* A row {name, kind, source, state, ...} for each of the snapshots that belongs to the set, the oldest first. set: NULL
 * when it does not exist. Without a set_name, all snapshots have a row, with the buildNames that lead to it. Kept steps
 * of builds have none. The arguments are borrowed, and the array is a new reference. */
json_t *kc_snapshot_rows(const struct cc_object_list *snapshots, const char *set_name, const struct cc_cocoonset *set);
/* Prints those rows on app->out: a table, or names for -o name. */
void kc_snapshot_table_print(struct kc_app *app, const json_t *rows, struct cc_wall now);

#endif
