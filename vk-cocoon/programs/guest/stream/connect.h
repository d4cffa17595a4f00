/* The verb `connect PORT`: joins the standard streams to a TCP port on the guest's loopback, IPv4 or else IPv6. */
#ifndef CG_STREAM_CONNECT_H
#define CG_STREAM_CONNECT_H

#include "system/guest.h"

/* The end of the input is passed on as a half-close. It returns when the server closes. */
cg_verb cg_connect;

#endif
