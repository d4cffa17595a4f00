#include "meta/reclaim_index.h"

#include <string.h>

#include "base/text.h"
#include "meta/vm_name.h"

/* Sorted, and with the same pointers as the record's lists. */
struct cc_reclaim_index {
    struct cc_strlist vms, restore, suspended, discard;
};

static struct cc_strlist sorted_view(const struct cc_strlist *list, struct cc_arena *arena) {
    struct cc_strlist view = {CC_ARENA_ARRAY(arena, const char *, list->count + 1), list->count, list->count + 1};

    for (size_t i = 0; i < list->count; i++)
        view.items[i] = list->items[i];
    cc_strlist_sort(&view);
    return view;
}

void cc_reclaim_add_index(struct cc_reclaim_record *record, struct cc_arena *arena) {
    record->index = CC_ARENA_ARRAY(arena, struct cc_reclaim_index, 1);
    *record->index =
        (struct cc_reclaim_index){sorted_view(&record->vms, arena), sorted_view(&record->restore, arena),
                                  sorted_view(&record->suspended, arena), sorted_view(&record->discard, arena)};
}

static struct cc_strlist *view_of(const struct cc_reclaim_record *record, const struct cc_strlist *list) {
    if (list == &record->vms)
        return &record->index->vms;
    if (list == &record->restore)
        return &record->index->restore;
    return list == &record->suspended ? &record->index->suspended : &record->index->discard;
}

/* Of the name, or of where it belongs. */
static size_t sorted_position(const struct cc_strlist *sorted, const char *name) {
    size_t low = 0, high = sorted->count;

    while (low < high) {
        size_t middle = low + (high - low) / 2;
        if (strcmp(sorted->items[middle], name) < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return low;
}

/* The list has that pointer. The search begins at the end, from which a list is emptied. */
static size_t position_of_item(const struct cc_strlist *list, const char *item) {
    size_t at = list->count - 1;

    while (list->items[at] != item)
        at--;
    return at;
}

bool cc_sorted_names_have(const struct cc_strlist *sorted, const char *name) {
    size_t at = sorted_position(sorted, name);

    return at < sorted->count && strcmp(sorted->items[at], name) == 0;
}

bool cc_reclaim_list_has(const struct cc_reclaim_record *record, const struct cc_strlist *list, const char *vm_name) {
    return record->index ? cc_sorted_names_have(view_of(record, list), vm_name) : cc_strlist_has(list, vm_name);
}

void cc_reclaim_list_add(struct cc_reclaim_record *record, struct cc_strlist *list, const char *vm_name,
                         struct cc_arena *arena) {
    if (cc_reclaim_list_has(record, list, vm_name))
        return;
    cc_strlist_add(list, arena, vm_name);
    if (!record->index)
        return;
    struct cc_strlist *view = view_of(record, list);
    size_t at = sorted_position(view, vm_name);

    cc_strlist_add(view, arena, "");
    memmove(view->items + at + 1, view->items + at, (view->count - 1 - at) * sizeof *view->items);
    view->items[at] = list->items[list->count - 1];
}

static void remove_at(struct cc_strlist *list, size_t at) {
    list->count--;
    memmove(list->items + at, list->items + at + 1, (list->count - at) * sizeof *list->items);
}

bool cc_reclaim_list_remove(struct cc_reclaim_record *record, struct cc_strlist *list, const char *vm_name) {
    if (!record->index)
        return cc_strlist_remove(list, vm_name);
    if (!cc_reclaim_list_has(record, list, vm_name))
        return false;
    struct cc_strlist *view = view_of(record, list);
    size_t at = sorted_position(view, vm_name);

    remove_at(list, position_of_item(list, view->items[at]));
    remove_at(view, at);
    return true;
}

/* Every older name of a pod begins in one of three ways. */
static const char *find_older_in_index(const struct cc_reclaim_record *record, const char *namespace,
                                       const char *pod_name) {
    struct cc_arena arena cc_cleanup(cc_arena_done) = {0};
    const struct cc_strlist *view = &record->index->vms;
    char *before_hash = cc_arena_printf(&arena, "vk-%s-%s-", namespace, pod_name);
    const char *prefixes[] = {cc_arena_printf(&arena, "vk-%s-%s", namespace, pod_name),
                              cc_arena_printf(&arena, "vk-%s.%s", namespace, pod_name), before_hash};
    const char *first = NULL;

    for (char *dot = before_hash + strlen("vk-") + strlen(namespace); (dot = strchr(dot, '.')) != NULL;)
        *dot = '-';
    for (size_t i = 0; i < CC_ARRAY_LENGTH(prefixes); i++) {
        for (size_t at = sorted_position(view, prefixes[i]);
             at < view->count && cc_text_starts_with(view->items[at], prefixes[i]); at++) {
            const char *name = view->items[at];
            if (cc_is_older_vm_name(namespace, pod_name, name) &&
                (!first || position_of_item(&record->vms, name) < position_of_item(&record->vms, first)))
                first = name;
        }
    }
    return first;
}

const char *cc_reclaim_older_name(const struct cc_reclaim_record *record, const char *namespace, const char *pod_name) {
    if (record->index && record->vms.count > 0)
        return find_older_in_index(record, namespace, pod_name);
    for (size_t i = 0; i < record->vms.count; i++)
        if (cc_is_older_vm_name(namespace, pod_name, record->vms.items[i]))
            return record->vms.items[i];
    return NULL;
}
