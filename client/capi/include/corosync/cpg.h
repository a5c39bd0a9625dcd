/* libcpg: closed process groups. All members of a group receive the same messages and membership
 * changes in the same order. */
#ifndef CLUSTER_CPG_H
#define CLUSTER_CPG_H

#include <sys/uio.h>

#include <corosync/corotypes.h>

#ifdef __cplusplus
extern "C" {
#endif

typedef uint64_t cpg_handle_t;
typedef uint64_t cpg_iteration_handle_t;

/* Delivery guarantee of a message. */
typedef enum {
    CPG_TYPE_UNORDERED, /* like CPG_TYPE_AGREED */
    CPG_TYPE_FIFO,      /* like CPG_TYPE_AGREED */
    CPG_TYPE_AGREED,    /* total order */
    CPG_TYPE_SAFE       /* total order, delivered after all members have received it */
} cpg_guarantee_t;

typedef enum { CPG_FLOW_CONTROL_DISABLED, CPG_FLOW_CONTROL_ENABLED } cpg_flow_control_state_t;

/* Why a member joined or left. */
typedef enum {
    CPG_REASON_UNDEFINED = 0,
    CPG_REASON_JOIN = 1,
    CPG_REASON_LEAVE = 2,
    CPG_REASON_NODEDOWN = 3,
    CPG_REASON_NODEUP = 4,
    CPG_REASON_PROCDOWN = 5
} cpg_reason_t;

typedef enum {
    CPG_ITERATION_NAME_ONLY = 1,
    CPG_ITERATION_ONE_GROUP = 2,
    CPG_ITERATION_ALL = 3
} cpg_iteration_type_t;

typedef enum { CPG_MODEL_V1 = 1 } cpg_model_t;

/* Address of a member. */
struct cpg_address {
    uint32_t nodeid;
    uint32_t pid;
    uint32_t reason;
};

#define CPG_MAX_NAME_LENGTH 128
#define CPG_MEMBERS_MAX 128

/* Name of a group: 1 to 128 bytes of any value. */
struct cpg_name {
    uint32_t length;
    char value[CPG_MAX_NAME_LENGTH];
};

struct cpg_iteration_description_t {
    struct cpg_name group;
    uint32_t nodeid;
    uint32_t pid;
};

/* Id of a ring, equal to that in libquorum and libvotequorum. */
struct cpg_ring_id {
    uint32_t nodeid;
    uint64_t seq;
};

/* Called for each message. The buffer is writable, and valid until the function returns. */
typedef void (*cpg_deliver_fn_t)(cpg_handle_t handle, const struct cpg_name *group, uint32_t nodeid,
                                 uint32_t pid, void *msg, size_t msg_len);

/* Called for each membership change of the group. */
typedef void (*cpg_confchg_fn_t)(cpg_handle_t handle, const struct cpg_name *group,
                                 const struct cpg_address *members, size_t members_count,
                                 const struct cpg_address *left, size_t left_count,
                                 const struct cpg_address *joined, size_t joined_count);

/* Called for each new ring. */
typedef void (*cpg_totem_confchg_fn_t)(cpg_handle_t handle, struct cpg_ring_id ring,
                                       uint32_t members_count, const uint32_t *members);

typedef struct {
    cpg_deliver_fn_t cpg_deliver_fn;
    cpg_confchg_fn_t cpg_confchg_fn;
} cpg_callbacks_t;

typedef struct {
    cpg_model_t model;
} cpg_model_data_t;

/* Report the current ring after the first membership of the group. */
#define CPG_MODEL_V1_DELIVER_INITIAL_TOTEM_CONF 0x01

typedef struct {
    cpg_model_t model;
    cpg_deliver_fn_t cpg_deliver_fn;
    cpg_confchg_fn_t cpg_confchg_fn;
    cpg_totem_confchg_fn_t cpg_totem_confchg_fn;
    unsigned int flags;
} cpg_model_v1_data_t;

cs_error_t cpg_initialize(cpg_handle_t *handle, cpg_callbacks_t *callbacks);
cs_error_t cpg_model_initialize(cpg_handle_t *handle, cpg_model_t model, cpg_model_data_t *data,
                                void *context);
cs_error_t cpg_finalize(cpg_handle_t handle);
cs_error_t cpg_fd_get(cpg_handle_t handle, int *fd);
cs_error_t cpg_context_get(cpg_handle_t handle, void **context);
cs_error_t cpg_context_set(cpg_handle_t handle, void *context);
cs_error_t cpg_dispatch(cpg_handle_t handle, cs_dispatch_flags_t flags);

/* A handle can be in one group at a time. It can send immediately after cpg_join. */
cs_error_t cpg_join(cpg_handle_t handle, const struct cpg_name *group);
cs_error_t cpg_leave(cpg_handle_t handle, const struct cpg_name *group);

/* Returns when the kernel has accepted the message. CS_ERR_TRY_AGAIN: the daemon has not read its
 * socket for a while, or a process joined during a message above cpg_max_atomic_msgsize_get. */
cs_error_t cpg_mcast_joined(cpg_handle_t handle, cpg_guarantee_t guarantee,
                            const struct iovec *iovec, unsigned int iov_len);

/* Returns at most CPG_MEMBERS_MAX members. */
cs_error_t cpg_membership_get(cpg_handle_t handle, struct cpg_name *group,
                              struct cpg_address *members, int *members_count);
cs_error_t cpg_local_get(cpg_handle_t handle, unsigned int *nodeid);
cs_error_t cpg_max_atomic_msgsize_get(cpg_handle_t handle, uint32_t *size);

/* Flow control is always disabled: the daemon queues messages until the ring has room. */
cs_error_t cpg_flow_control_state_get(cpg_handle_t handle, cpg_flow_control_state_t *state);

/* Buffers for cpg_zcb_mcast_joined. Their content is copied, as by cpg_mcast_joined. */
cs_error_t cpg_zcb_alloc(cpg_handle_t handle, size_t size, void **buffer);
cs_error_t cpg_zcb_free(cpg_handle_t handle, void *buffer);
cs_error_t cpg_zcb_mcast_joined(cpg_handle_t handle, cpg_guarantee_t guarantee, void *msg,
                                size_t msg_len);

cs_error_t cpg_iteration_initialize(cpg_handle_t handle, cpg_iteration_type_t type,
                                    const struct cpg_name *group, cpg_iteration_handle_t *iteration);
cs_error_t cpg_iteration_next(cpg_iteration_handle_t iteration,
                              struct cpg_iteration_description_t *description);
cs_error_t cpg_iteration_finalize(cpg_iteration_handle_t iteration);

#ifdef __cplusplus
}
#endif

#endif
