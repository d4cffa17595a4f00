/* Lookups in a reclaim record, whose size a user chooses. They are binary searches once the record has an index, and
 * linear without one. The lists keep their order, so the encoding does not change. Pure. */
#ifndef CC_META_RECLAIM_INDEX_H
#define CC_META_RECLAIM_INDEX_H

#include "meta/records.h"

/* In the record's arena. From then on, only the functions below may change its lists. */
void cc_reclaim_add_index(struct cc_reclaim_record *record, struct cc_arena *arena);

/* `list` points to one of the four lists of `record`. */
bool cc_reclaim_list_has(const struct cc_reclaim_record *record, const struct cc_strlist *list, const char *vm_name);
/* Appends a copy of the name, unless the list has it. */
void cc_reclaim_list_add(struct cc_reclaim_record *record, struct cc_strlist *list, const char *vm_name,
                         struct cc_arena *arena);
/* True when the list had it. */
bool cc_reclaim_list_remove(struct cc_reclaim_record *record, struct cc_strlist *list, const char *vm_name);

/* The first item of `vms` that cc_is_older_vm_name accepts for that pod; NULL when there is none. */
const char *cc_reclaim_older_name(const struct cc_reclaim_record *record, const char *namespace, const char *pod_name);

/* For a list in the order of cc_strlist_sort. */
bool cc_sorted_names_have(const struct cc_strlist *sorted, const char *name);

#endif
