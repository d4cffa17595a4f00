/* DNS over TCP: each message follows its length. Descriptors are non-blocking. */
#ifndef VK_DNS_STREAM_H
#define VK_DNS_STREAM_H

#include "base/attributes.h"
#include "base/buf.h"
#include "base/error.h"

/* Appends one message. LIMIT: the buffer's. UNAVAILABLE: the stream has ended. Otherwise as cc_io_read. */
CC_YIELDS CC_MUST_USE int vk_dns_stream_read(int fd, struct cc_buf *into, struct cc_err *err);
/* Errors as cc_io_write_all. */
CC_YIELDS CC_MUST_USE int vk_dns_stream_write(int fd, const struct cc_buf *message, struct cc_err *err);

#endif
