/* Directories that other processes change while they are read. Links are never followed. */
#ifndef CG_FILES_DIRECTORY_H
#define CG_FILES_DIRECTORY_H

#include "system/text.h"

/* Whether errno says that a file has been removed, or replaced by one of another type. */
bool cg_has_vanished(void);
/* Sets *ret to a descriptor that the caller closes, or to -1 if there is no such directory or `parent` is -1. */
bool cg_directory_open(int parent, const char *name, int *ret);
/* Adds the names of its entries, once for each descriptor. -1 has none. */
bool cg_directory_list(int directory, struct cg_words *into);
/* Sorts the names by their bytes, and removes repetitions. */
void cg_names_sort(struct cg_words *names);
/* The path of an entry, which the caller frees. `parent` is "" for the root. NULL with ENAMETOOLONG at PATH_MAX. */
char *cg_child_path(const char *parent, const char *name);

#endif
