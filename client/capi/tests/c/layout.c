/* Our headers define the same layout as the original headers. */
#include <libcman.h>
#include <ccs.h>
#include <stddef.h>
#include "original.h"

#define IS(value, number) _Static_assert((value) == (number), #value)
#define ALIKE(ours, field, theirs, place)                                                       \
	_Static_assert(offsetof(ours, field) == offsetof(struct theirs, place) &&               \
			       sizeof(((ours *)0)->field) == sizeof(((struct theirs *)0)->place), \
		       #ours "." #field)

/* Constants used by programs that were built with the original headers. */
IS(sizeof(struct original_address), 32);
IS(sizeof(struct original_node), 320);
IS(offsetof(struct original_node, name), 36);
IS(offsetof(struct original_node, member), 292);
IS(offsetof(struct original_node, joined), 304);
IS(sizeof(struct original_cluster), 24);
IS(sizeof(struct original_device), 264);
IS(sizeof(struct original_extra), 68);

IS(sizeof(cman_node_address_t), sizeof(struct original_address));
ALIKE(cman_node_address_t, cna_addrlen, original_address, length);
ALIKE(cman_node_address_t, cna_address, original_address, socket_address);
IS(sizeof(cman_node_t), sizeof(struct original_node));
ALIKE(cman_node_t, cn_nodeid, original_node, id);
ALIKE(cman_node_t, cn_address, original_node, address);
ALIKE(cman_node_t, cn_name, original_node, name);
ALIKE(cman_node_t, cn_member, original_node, member);
ALIKE(cman_node_t, cn_incarnation, original_node, incarnation);
ALIKE(cman_node_t, cn_jointime, original_node, joined);
IS(sizeof(cman_node_extra_t), 20);
IS(offsetof(cman_node_extra_t, cnx_leave_reason), 16);
IS(sizeof(cman_version_t), sizeof(struct original_version));
ALIKE(cman_version_t, cv_config, original_version, config);
IS(sizeof(cman_cluster_t), sizeof(struct original_cluster));
ALIKE(cman_cluster_t, ci_name, original_cluster, name);
ALIKE(cman_cluster_t, ci_number, original_cluster, number);
ALIKE(cman_cluster_t, ci_generation, original_cluster, generation);
IS(sizeof(cman_extra_info_t), sizeof(struct original_extra));
ALIKE(cman_extra_info_t, ei_flags, original_extra, flags);
ALIKE(cman_extra_info_t, ei_total_votes, original_extra, total);
ALIKE(cman_extra_info_t, ei_members, original_extra, members);
ALIKE(cman_extra_info_t, ei_ports, original_extra, ports);
ALIKE(cman_extra_info_t, ei_num_addresses, original_extra, addresses);
ALIKE(cman_extra_info_t, ei_addresses, original_extra, address);
IS(sizeof(cman_qdev_info_t), sizeof(struct original_device));
ALIKE(cman_qdev_info_t, qi_state, original_device, state);
ALIKE(cman_qdev_info_t, qi_votes, original_device, votes);

IS(LIBCMAN_VERSION, 3);
IS(MAX_CLUSTER_NAME_LEN, 16);
IS(CMAN_MAX_ADDR_LEN, 28);
IS(CMAN_MAX_NODENAME_LEN, 255);
IS(CMAN_MAX_FENCE_AGENT_NAME_LEN, 255);
IS(CMAN_NODEID_US, 0);
IS(CMAN_NODEID_QDISK, -1);
IS(CMAN_NODEID_ALL, 0);
IS(CMAN_REASON_PORTCLOSED, 0);
IS(CMAN_REASON_STATECHANGE, 1);
IS(CMAN_REASON_PORTOPENED, 2);
IS(CMAN_REASON_TRY_SHUTDOWN, 3);
IS(CMAN_REASON_CONFIG_UPDATE, 4);
IS(CMAN_LEAVEFLAG_DOWN, 0);
IS(CMAN_LEAVEFLAG_REMOVED, 3);
IS(CMAN_LEAVEFLAG_FORCE, 0x10);
IS(CLUSTER_LEAVEREASON_DOWN, 0);
IS(CLUSTER_LEAVEREASON_KILLED, 1);
IS(CLUSTER_LEAVEREASON_PANIC, 2);
IS(CLUSTER_LEAVEREASON_REMOVED, 3);
IS(CLUSTER_LEAVEREASON_REJECTED, 4);
IS(CLUSTER_LEAVEREASON_INCONSISTENT, 5);
IS(CLUSTER_LEAVEREASON_DEAD, 6);
IS(CMAN_SHUTDOWN_ANYWAY, 1);
IS(CMAN_SHUTDOWN_REMOVED, 2);
IS(CMAN_DISPATCH_ONE, 0);
IS(CMAN_DISPATCH_ALL, 1);
IS(CMAN_DISPATCH_BLOCKING, 2);
IS(CMAN_DISPATCH_IGNORE_REPLY, 4);
IS(CMAN_DISPATCH_IGNORE_DATA, 8);
IS(CMAN_DISPATCH_IGNORE_EVENT, 16);
IS(CMAN_DISPATCH_TYPE_MASK, 3);
IS(CMAN_DISPATCH_IGNORE_MASK, 46);
IS(CMAN_EXTRA_FLAG_2NODE, 1);
IS(CMAN_EXTRA_FLAG_ERROR, 2);
IS(CMAN_EXTRA_FLAG_SHUTDOWN, 4);
IS(CMAN_EXTRA_FLAG_DISALLOWED, 8);
IS(CMAN_EXTRA_FLAG_DIRTY, 16);
IS(CMAN_EXTRA_FLAG_DISALLOWED_ENABLED, 32);

/* Every function has the same type as in the original headers. */
int (*const calls_with_a_handle[])(cman_handle_t) = {
	cman_finish, cman_stop_notification, cman_stop_confchg, cman_get_fd, cman_is_active,
	cman_is_quorate, cman_get_node_count, cman_get_subsys_count, cman_set_dirty,
	cman_unregister_quorum_device, cman_end_recv_data,
};
int (*const calls_with_a_number[])(cman_handle_t, int) = {
	cman_dispatch, cman_replyto_shutdown, cman_leave_cluster, cman_shutdown,
	cman_set_expected_votes, cman_kill_node, cman_set_debuglog, cman_poll_quorum_device,
};
int *xpath(void) { return &fullxpath; }

/* Programs rely on the headers that this one includes. */
struct sockaddr_in from_netinet;
