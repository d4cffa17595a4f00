/* Connects the two source files of the library that test/vm/guest_dumps.py preloads into cocoon-qemu. */
#ifndef TEST_VM_SAVE_HOOKS_H
#define TEST_VM_SAVE_HOOKS_H

void before_data_sync(int fd);

#endif
