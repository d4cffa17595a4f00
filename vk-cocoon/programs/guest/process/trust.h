/* The egress CA among the guest's trusted roots, as vk-cocoon/runtime/trust_file.h describes. */
#ifndef CG_PROCESS_TRUST_H
#define CG_PROCESS_TRUST_H

#include "system/guest.h"

#define CG_TRUST_BEGIN "# BEGIN Cocoon egress CA\n"
#define CG_TRUST_END "# END Cocoon egress CA\n"
#define CG_TRUST_ANCHOR "cocoon-egress"      /* the name of the file with the CA alone, without its suffix */
#define CG_TRUST_BYTES_MAX ((size_t)4 << 20) /* of the input, and of a bundle */

/* The bundle with this block in place of its earlier ones. The caller frees it. */
char *cg_trust_merge(const char *bundle, const char *block);

/* Adds the paths of all files that cg_trust may write, apart from CG_TRUST_LINK. */
void cg_trust_list_files(struct cg_words *into);
/* The content of such a file without what cg_trust has added. The caller frees it. */
char *cg_trust_remove(const char *text);

/* Standard input is the block. */
cg_verb cg_trust;

#endif
