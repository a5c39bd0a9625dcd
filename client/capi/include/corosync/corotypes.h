/* Error codes and dispatch flags of all libraries. */
#ifndef CLUSTER_COROTYPES_H
#define CLUSTER_COROTYPES_H

#include <stddef.h>
#include <stdint.h>

/* Result of a call. All values except CS_OK are errors. */
typedef enum {
    CS_OK = 1,
    CS_ERR_LIBRARY = 2,        /* no connection to the daemon */
    CS_ERR_VERSION = 3,        /* the daemon has another protocol version */
    CS_ERR_INIT = 4,
    CS_ERR_TIMEOUT = 5,        /* no reply in time */
    CS_ERR_TRY_AGAIN = 6,      /* temporarily impossible */
    CS_ERR_INVALID_PARAM = 7,
    CS_ERR_NO_MEMORY = 8,
    CS_ERR_BAD_HANDLE = 9,     /* the handle does not exist or was finalized */
    CS_ERR_BUSY = 10,          /* a client refuses */
    CS_ERR_ACCESS = 11,        /* permission denied */
    CS_ERR_NOT_EXIST = 12,
    CS_ERR_NAME_TOO_LONG = 13,
    CS_ERR_EXIST = 14,
    CS_ERR_NO_SPACE = 15,
    CS_ERR_INTERRUPT = 16,
    CS_ERR_NAME_NOT_FOUND = 17,
    CS_ERR_NO_RESOURCES = 18,  /* out of descriptors or memory */
    CS_ERR_NOT_SUPPORTED = 19,
    CS_ERR_BAD_OPERATION = 20,
    CS_ERR_FAILED_OPERATION = 21,
    CS_ERR_MESSAGE_ERROR = 22,
    CS_ERR_QUEUE_FULL = 23,
    CS_ERR_QUEUE_NOT_AVAILABLE = 24,
    CS_ERR_BAD_FLAGS = 25,
    CS_ERR_TOO_BIG = 26,
    CS_ERR_NO_SECTIONS = 27,   /* end of an iteration */
    CS_ERR_CONTEXT_NOT_FOUND = 28,
    CS_ERR_TOO_MANY_GROUPS = 30,
    CS_ERR_SECURITY = 100
} cs_error_t;

/* Events that a dispatch function processes. */
typedef enum {
    CS_DISPATCH_ONE = 1,            /* one, blocks until it arrives */
    CS_DISPATCH_ALL = 2,            /* all pending ones */
    CS_DISPATCH_BLOCKING = 3,       /* all, until the handle is finalized */
    CS_DISPATCH_ONE_NONBLOCKING = 4 /* one, or CS_ERR_TRY_AGAIN */
} cs_dispatch_flags_t;

/* Notifications to receive. */
#define CS_TRACK_CURRENT 0x01      /* the current state */
#define CS_TRACK_CHANGES 0x02      /* the current state, then changes */
#define CS_TRACK_CHANGES_ONLY 0x04 /* only changes */

#endif
