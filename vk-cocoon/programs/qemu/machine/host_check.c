#include "machine/host_check.h"

#include <stdio.h>

#include "host/util.h"
#include "machine/child.h"
#include "machine/network.h"
#include "machine/program.h"

/* Each feature is tried rather than inferred from the kernel's version, since distributions backport features. */
int host_check(struct arguments *arguments) {
    expect_words(arguments, 0, "host check");
    const char *failure = child_run((struct child){.words = (const char *const[]){QEMU_PROGRAM, "-version", NULL}});
    if (failure)
        die("QEMU does not start in its jail: %s", failure);
    network_probe();
    puts("QEMU starts in its jail, and the kernel can connect guests");
    return 0;
}
