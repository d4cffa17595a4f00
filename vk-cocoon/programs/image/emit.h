/* Writes the tree as tar entries: first all directories, parents before children, then the other files in the order of
 * their layers. Each path appears once, and a hard link follows its file. Calls fail as those of layer.h.
 *
 * The files equal what `umoci unpack` gives, except that the character device 0:0 and directories named `.wh.*` are
 * absent, since they mark deletions. Fractions of seconds, times after 2106 and POSIX ACLs are lost with
 * cocoon-qemu, which stores images as SquashFS. */
#ifndef CI_EMIT_H
#define CI_EMIT_H

#include "layer.h"
#include "tree.h"

struct ci_emitter {
    struct ci_output *output;
    struct ci_nodes files; /* by source */
    size_t written;        /* of `files` */
};
void ci_emitter_done(struct ci_emitter *emitter);

/* The first call, with only `output` set. The tree must not change afterwards. */
CC_MUST_USE int ci_emit_directories(struct ci_emitter *emitter, const struct ci_tree *tree, struct cc_err *err);
/* Then for each layer in order, whose entries are the sources from `first` to before `end`. It is read only as far as
 * its last file that remains. */
CC_MUST_USE int ci_emit_files(struct ci_emitter *emitter, struct ci_layer *layer, uint32_t first, uint32_t end,
                              struct cc_err *err);

#endif
