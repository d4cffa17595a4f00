/* Unix sockets in a directory whose path may be longer than a socket address. Descriptors are close-on-exec. */
#ifndef CQ_HOST_SOCKETS_H
#define CQ_HOST_SOCKETS_H

#include <stdbool.h>
#include <stddef.h>

#define RESPONSE_S 120
#define SOCKET_PASSED_MAX 2

/* Replaces an earlier socket. */
int socket_listen(const char *directory, const char *name);
/* -1 when nothing listens. Reads and writes time out after RESPONSE_S. */
int socket_connect(const char *directory, const char *name);
/* 0: no timeout. */
void socket_set_timeout(int fd, int seconds);
/* One message, with up to SOCKET_PASSED_MAX descriptors. False with errno. */
bool socket_send(int fd, void *bytes, size_t count, const int *passed, size_t passed_count);
/* Reads one line, without its end. False at the end of the stream, after the timeout, or when the line does not fit. */
bool read_line(int fd, char *line, size_t bytes);

#endif
