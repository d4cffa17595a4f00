/* `cocoon-operator activator`: holds connections to the Services of sets whose guest is not up. */
#ifndef OP_ACTIVATOR_PROCESS_H
#define OP_ACTIVATOR_PROCESS_H

/* argv[0] is the subcommand. Runs a loop of its own until SIGTERM or SIGINT. Returns the exit status: 0, 1 after a
 * failure, 2 for a usage error. */
int op_activator_main(int argc, char **argv);

#endif
