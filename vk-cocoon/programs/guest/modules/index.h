/* The lists that depmod writes beside the kernel's modules. In a module's name, '-' and '_' are the same. */
#ifndef CG_MODULES_INDEX_H
#define CG_MODULES_INDEX_H

#include "system/text.h"

#define CG_MODULE_INDEX_BYTES_MAX ((size_t)8 << 20)

/* Whether `path`, such as kernel/fs/xfs/xfs.ko.xz, is the file of that module. */
bool cg_module_is_named(const char *path, const char *name);
/* From the text of modules.dep or modules.builtin: the module's file, preceded by those that it needs, in the order in
 * which they load. Empty if it is not listed. Release the result with cg_words_done. */
struct cg_words cg_module_files(const char *list, const char *name);
/* From the text of modules.alias: the modules that have this alias. Release the result with cg_words_done. */
struct cg_words cg_modules_with_alias(const char *aliases, const char *alias);

#endif
