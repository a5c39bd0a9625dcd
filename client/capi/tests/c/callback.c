/* Sends messages from within callbacks, as cluster file systems and lock managers do when a node
 * rejoins: `callback NODES COUNT SIZE`. When the group has NODES members, each of them sends its state
 * from the callback. When all states are delivered, the first member sends COUNT updates of SIZE bytes
 * from the callback, and all members check the updates and their order. */
#include <corosync/cfg.h>
#include <corosync/cmap.h>
#include <corosync/cpg.h>
#include <corosync/quorum.h>
#include <corosync/votequorum.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

/* Maximum number of retries of a message, every 10 ms. */
#define RETRIES 1000

enum kind { STATE = 1, UPDATE, END, ELSEWHERE };

struct head {
	unsigned kind, number;
};

static unsigned nodes, count, me, first, states, updates, elsewhere, retries;
static size_t size;
static int over;

static void check(const char *what, cs_error_t result)
{
	if (result != CS_OK) {
		printf("%s: error %d after %u updates\n", what, result, updates);
		exit(1);
	}
}

static void tell(cpg_handle_t handle, enum kind kind, unsigned number, size_t length)
{
	static char content[4 << 20];
	struct head head = { kind, number };
	struct iovec parts[] = { { &head, sizeof head }, { content, length - sizeof head } };
	cs_error_t sent;
	int tries = 0;

	memset(content, (int)number, parts[1].iov_len);
	while ((sent = cpg_mcast_joined(handle, CPG_TYPE_AGREED, parts, 2)) == CS_ERR_TRY_AGAIN &&
	       ++tries < RETRIES) {
		retries++;
		usleep(10000);
	}
	check("cpg_mcast_joined", sent);
}

static void on_other(cpg_handle_t handle, const struct cpg_name *group, uint32_t node, uint32_t pid,
		     void *message, size_t length)
{
	const struct head *head = message;

	(void)handle, (void)group, (void)node, (void)pid, (void)length;
	if (head->kind == ELSEWHERE && head->number == elsewhere)
		elsewhere++;
}

/* Other calls inside of a callback. None of them may wait until the program dispatches events. */
static void do_others(cpg_handle_t handle)
{
	cpg_callbacks_t callbacks = { on_other, NULL };
	struct cpg_name name = { 5, "other" }, group = { 5, "files" };
	struct cpg_address members[128];
	struct votequorum_info info;
	cpg_flow_control_state_t flow;
	corosync_cfg_handle_t cfg;
	votequorum_handle_t votes;
	quorum_handle_t quorum;
	cmap_handle_t cmap;
	cpg_handle_t other;
	uint32_t kind;
	unsigned node;
	int there, quorate;

	check("cpg_membership_get", cpg_membership_get(handle, &group, members, &there));
	check("cpg_flow_control_state_get", cpg_flow_control_state_get(handle, &flow));
	check("cpg_initialize", cpg_initialize(&other, &callbacks));
	check("cpg_join", cpg_join(other, &name));
	for (unsigned number = 0; number < 3000; number++)
		tell(other, ELSEWHERE, number, 2000);
	check("cpg_dispatch", cpg_dispatch(other, CS_DISPATCH_ALL));
	check("cpg_leave", cpg_leave(other, &name));
	check("cpg_finalize", cpg_finalize(other));
	check("cmap_initialize", cmap_initialize(&cmap));
	for (unsigned number = 0; number < 1000; number++)
		check("cmap_set_uint32", cmap_set_uint32(cmap, "test.callback", number));
	check("cmap_finalize", cmap_finalize(cmap));
	check("quorum_initialize", quorum_initialize(&quorum, NULL, &kind));
	check("quorum_getquorate", quorum_getquorate(quorum, &quorate));
	check("quorum_finalize", quorum_finalize(quorum));
	check("votequorum_initialize", votequorum_initialize(&votes, NULL));
	check("votequorum_getinfo", votequorum_getinfo(votes, me, &info));
	check("votequorum_finalize", votequorum_finalize(votes));
	check("corosync_cfg_initialize", corosync_cfg_initialize(&cfg, NULL));
	check("corosync_cfg_local_get", corosync_cfg_local_get(cfg, &node));
	check("corosync_cfg_finalize", corosync_cfg_finalize(cfg));
	printf("others: %d members, flow control %d, quorate %d, node %u\n", there, flow, quorate, node);
}

static void on_message(cpg_handle_t handle, const struct cpg_name *group, uint32_t node,
		       uint32_t pid, void *message, size_t length)
{
	const struct head *head = message;
	const char *content = message;

	(void)group, (void)node, (void)pid;
	switch (head->kind) {
	case STATE:
		if (++states == nodes && me == first) {
			for (unsigned number = 0; number < count; number++)
				tell(handle, UPDATE, number, size);
			do_others(handle);
			tell(handle, END, count, sizeof *head);
		}
		break;
	case UPDATE:
		if (head->number != updates || length != size || content[length - 1] != (char)updates) {
			printf("update %u of %zu bytes instead of %u\n", head->number, length, updates);
			exit(1);
		}
		updates++;
		break;
	case END:
		over = 1;
	}
}

static void on_members(cpg_handle_t handle, const struct cpg_name *group,
		       const struct cpg_address *members, size_t there,
		       const struct cpg_address *left, size_t ls, const struct cpg_address *joined,
		       size_t js)
{
	(void)group, (void)left, (void)ls, (void)joined, (void)js;
	if (there == nodes && !states) {
		first = members[0].nodeid;
		tell(handle, STATE, me, 1 << 20);
	}
}

int main(int argc, char **argv)
{
	cpg_callbacks_t callbacks = { on_message, on_members };
	struct cpg_name name = { 5, "files" };
	struct pollfd wanted = { -1, POLLIN, 0 };
	cpg_handle_t handle;

	if (argc != 4)
		return 2;
	nodes = (unsigned)atoi(argv[1]), count = (unsigned)atoi(argv[2]);
	size = (size_t)atoi(argv[3]);
	check("cpg_initialize", cpg_initialize(&handle, &callbacks));
	check("cpg_local_get", cpg_local_get(handle, &me));
	check("cpg_fd_get", cpg_fd_get(handle, &wanted.fd));
	check("cpg_join", cpg_join(handle, &name));
	while (!over) {
		if (poll(&wanted, 1, 60000) != 1) {
			printf("nothing comes after %u updates\n", updates);
			return 1;
		}
		check("cpg_dispatch", cpg_dispatch(handle, CS_DISPATCH_ONE));
	}
	printf("%u updates in order, %u retries\n", updates, retries);
	return cpg_finalize(handle) != CS_OK;
}
