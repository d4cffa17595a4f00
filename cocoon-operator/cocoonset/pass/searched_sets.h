/* The part of notes.h for memory/unlisted.h: which sets this process has searched. No function yields. */
#ifndef OP_COCOONSET_PASS_SEARCHED_SETS_H
#define OP_COCOONSET_PASS_SEARCHED_SETS_H

#include "cocoonset/pass/notes.h"

void op_notes_set_searched(struct op_notes *notes, const struct cc_cocoonset *set);
bool op_notes_is_searched(const struct op_notes *notes, const struct cc_cocoonset *set);

#endif
