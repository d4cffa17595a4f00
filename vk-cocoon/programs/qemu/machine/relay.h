/* One jailed process beside each QEMU, which ends with it. It multiplexes exec sessions onto the serial port, serves
 * the console and writes the log. It holds no state of the guest, and is started again when it is missing. The console
 * has one client, and a new one replaces it. */
#ifndef CQ_MACHINE_RELAY_H
#define CQ_MACHINE_RELAY_H

#include <stdbool.h>

/* In the VM's directory. QEMU listens on these, and writes its messages to the FIFO. */
#define PORT_SOCKET "port.sock"
#define SERIAL_SOCKET "serial.sock"
#define MESSAGES_FIFO "qemu.fifo"
/* The relay listens on these. A session starts with an empty line, which says that the guest is ready. */
#define AGENT_SOCKET "agent.sock"
#define CONSOLE_SOCKET "console.sock"
/* The log then drops its older half. */
#define LOG_BYTES_MAX (2 << 20)
/* What the relay may have written and QEMU not yet read. */
#define PORT_QUEUE_BYTES_MAX (256 << 10)

/* Starts the relay of a QEMU that runs, unless it has one. Returns when it listens. */
void relay_ensure(const char *directory);
/* Waits until the relay of a QEMU that has ended is gone. */
void relay_await_end(const char *directory);
/* The relay neither reads nor writes the port until the returned descriptor is closed. */
int relay_hold(const char *directory);
/* For the caller of relay_hold. False if the relay has ended, also if another waits to take its place. */
bool relay_is_connected(const char *directory);
/* `cocoon-qemu relay DIRECTORY`, for relay_ensure only. */
int relay_main(const char *directory);

#endif
