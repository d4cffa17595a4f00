/* A machine with KVM that runs a few instructions, to test what a host offers before a guest depends on it. */
#ifndef CQ_MACHINE_TEST_MACHINE_H
#define CQ_MACHINE_TEST_MACHINE_H

/* Runs it with two vCPUs. cpu is the value of -cpu, and topology follows the number in that of -smp. Returns NULL, or
 * QEMU's messages in static storage. */
const char *test_machine_run(const char *machine, const char *cpu, const char *topology);

#endif
