/* Some nested hypervisors, such as PVM, offer a /dev/kvm that interprets an ordinary guest's kernel instead of running
 * it on the processor. The interpreter knows few instructions, so Linux stops early in its boot. */
#ifndef CQ_MACHINE_KVM_PROBE_H
#define CQ_MACHINE_KVM_PROBE_H

#include <stdbool.h>

/* True only if KVM fails at an x87 instruction in kernel mode; false also if the test cannot be set up, or does not
 * end within five seconds. Uses SIGALRM. */
bool kvm_only_interprets(void);

#endif
