/*
 * `originals PROGRAM` makes the same library calls in the same order as fenced, qdiskd, rgmanager,
 * clustat, clusvcadm or cmannotifyd of Red Hat Cluster Suite 3, and prints the results. Like the
 * binaries of those programs, it does not use our headers, only original.h.
 */
#include <errno.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#include "original.h"

enum { MOST = 16, RGMANAGER = 177 };

static int reason = -1, argument, over;

static void must(int holds, const char *what)
{
	if (holds)
		return;
	printf("%s: %s\n", what, strerror(errno));
	exit(1);
}

static void on_event(void *h, void *private, int why, int arg)
{
	(void)private;
	reason = why;
	argument = arg;
	/* fenced objects while it has a fence domain, unless the shutdown is forced. */
	if (why == EVENT_SHUTDOWN)
		cman_replyto_shutdown(h, over = arg & 1);
}

static void *connect_and_listen(void)
{
	void *h = cman_init(NULL);

	must(h != NULL, "cman_init");
	must(cman_is_active(h) == 1, "cman_is_active");
	must(!cman_start_notification(h, on_event), "cman_start_notification");
	return h;
}

/* The result of a query, or "-". Valid for the next three calls. */
static const char *value(int desc, const char *query)
{
	static char kept[4][128];
	static int next;
	char *text = NULL, *place = kept[next++ % 4];

	snprintf(place, sizeof kept[0], "%s", ccs_get(desc, query, &text) ? "-" : text);
	free(text);
	return place;
}

static void members(void *h, const char *when)
{
	struct original_node nodes[MOST];
	int count = 0, i;

	memset(nodes, 0, sizeof nodes);
	/* During a shutdown the daemon may already be gone. */
	if (cman_get_nodes(h, MOST, &count, nodes) && errno == EHOSTDOWN)
		return;
	printf("%s quorate %d:", when, cman_is_quorate(h));
	for (i = 0; i < count; i++) {
		struct original_node one;

		memset(&one, 0, sizeof one);
		strcpy(one.name, nodes[i].id ? nodes[i].name : "");
		if (!cman_get_node(h, nodes[i].id ? nodes[i].id : -1, &one) && one.member)
			must(nodes[i].member, "gone and there in one event");
		printf(" %s%s", nodes[i].name, nodes[i].member ? "" : "(gone)");
	}
	printf("\n");
	fflush(stdout);
}

/* Polls the descriptor obtained at its start, like fenced. */
static void follow(void *h, int until_shutdown)
{
	struct pollfd p = { cman_get_fd(h), POLLIN, 0 };

	while (poll(&p, 1, 60000) > 0) {
		for (;;) {
			int done = cman_dispatch(h, DISPATCH_ONE);

			if (done < 0) {
				printf("lost: %s\n", strerror(errno));
				return;
			}
			if (reason < 0)
				break;
			if (reason == EVENT_STATE)
				members(h, "event");
			else
				printf("reason %d %d\n", reason, argument);
			fflush(stdout);
			reason = -1;
			if (over && !until_shutdown)
				return;
		}
	}
}

static void fenced(void)
{
	int debug = 0, mode = 5, facility = 160, priority = 6, file_priority = 6, desc;
	char file[4096] = "", query[128];
	void *h = connect_and_listen(), *admin = cman_admin_init(NULL);
	struct original_group_callbacks none = { NULL, NULL };
	struct original_group domain = { 14, "fenced:default" };
	struct original_node us;
	uint64_t groups;

	must(admin != NULL, "cman_admin_init");
	must(cpg_initialize(&groups, &none) == 1 && cpg_join(groups, &domain) == 1, "cpg_join");
	memset(&us, 0, sizeof us);
	must(!cman_get_node(h, 0, &us), "cman_get_node");
	desc = ccs_connect();
	must(desc > 0, "ccs_connect");
	ccs_read_logging(desc, "fenced", &debug, &mode, &facility, &priority, &file_priority, file);
	printf("fenced on %d %s, post_join_delay %s, clean_start %s\n", us.id, us.name,
	       value(desc, "/cluster/fence_daemon/@post_join_delay"),
	       value(desc, "/cluster/fence_daemon/@clean_start"));
	for (int i = 1; i < MOST; i++) {
		snprintf(query, sizeof query, "/cluster/clusternodes/clusternode[%d]/@nodeid", i);
		if (!strcmp(value(desc, query), "-"))
			break;
		printf("configured %s\n", value(desc, query));
	}
	must(!cman_set_dirty(admin), "cman_set_dirty");
	members(h, "start");
	follow(h, 1);
}

static void qdiskd(void)
{
	char label[] = "/dev/loop0";
	void *admin = cman_admin_init(NULL), *h = connect_and_listen();
	struct original_device device;
	struct original_node us;
	int desc = ccs_connect();

	must(admin && desc > 0, "start");
	memset(&us, 0, sizeof us);
	must(!cman_get_node(admin, 0, &us), "cman_get_node");
	printf("qdiskd on %s, token %s, interval %s\n", us.name,
	       value(desc, "/cluster/totem/@token"), value(desc, "/cluster/quorumd/@interval"));
	ccs_disconnect(desc);
	must(!cman_register_quorum_device(admin, label, 1), "register");
	must(!cman_poll_quorum_device(admin, 1), "poll");
	must(!cman_get_quorum_device(admin, &device), "device");
	printf("device %s state %d votes %d\n", device.name, device.state, device.votes);
	members(admin, "cycle");
	must(!cman_poll_quorum_device(admin, 0), "poll");
	must(!cman_unregister_quorum_device(admin), "unregister");
	must(!cman_finish(h) && !cman_finish(admin), "finish");
}

static void on_data(void *h, void *private, char *buf, int len, uint8_t port, int node)
{
	(void)h, (void)private;
	printf("%.*s from %d:%d\n", len, buf, node, port);
	over = 1;
}

static void rgmanager(void)
{
	char query[128];
	void *h = connect_and_listen(), *other;
	int desc = ccs_force_connect(NULL, 1);

	must(desc > 0, "ccs_force_connect");
	for (int i = 1; i < MOST; i++) {
		snprintf(query, sizeof query, "/cluster/rm/child::*[%d]", i);
		if (!strcmp(value(desc, query), "-"))
			break;
		printf("rm has %s ", value(desc, query));
		snprintf(query, sizeof query, "/cluster/rm/child::*[%d]/@name", i);
		printf("%s\n", value(desc, query));
	}
	ccs_disconnect(desc);
	must(!cman_start_recv_data(h, on_data, RGMANAGER), "cman_start_recv_data");
	must(cman_send_data(h, "hello", 5, 0, RGMANAGER, 0) == 5, "cman_send_data");
	while (!over) {
		struct pollfd p = { cman_get_fd(h), POLLIN, 0 };

		must(poll(&p, 1, 60000) == 1 && cman_dispatch(h, DISPATCH_ALL) >= 0, "dispatch");
	}
	/* Queries use a handle of their own. */
	other = cman_init(NULL);
	members(other, "update");
	printf("listening %d\n", cman_is_listening(other, 0, RGMANAGER));
	must(!cman_finish(other) && !cman_end_recv_data(h) && !cman_finish(h), "finish");
}

static void clustat(void)
{
	struct original_cluster cluster;
	void *h = cman_init(NULL);

	must(h != NULL, "Could not connect to CMAN");
	must(!cman_get_cluster(h, &cluster), "cman_get_cluster");
	printf("Cluster Status for %s %d\n", cluster.name, cluster.number);
	members(h, "clustat");
	must(!cman_finish(h), "finish");
}

/* Finds the target node of a service. */
static void clusvcadm(const char *wanted)
{
	struct original_node nodes[MOST], us;
	int most, count = 0, i;
	void *h = cman_init(NULL);

	must(h != NULL, "cman_init");
	memset(&us, 0, sizeof us);
	must(!cman_get_node(h, 0, &us), "cman_get_node");
	most = cman_get_node_count(h);
	must(most > 0 && most <= MOST && !cman_get_nodes(h, most, &count, nodes), "cman_get_nodes");
	for (i = 0; i < count && strcmp(nodes[i].name, wanted); i++)
		;
	printf("%s asks for %s: %d of %d\n", us.name, wanted, i < count ? nodes[i].id : -1, most);
	must(!cman_finish(h), "finish");
}

static void cmannotifyd(void)
{
	void *h = connect_and_listen();

	printf("listening\n");
	fflush(stdout);
	follow(h, 0);
}

static void on_signal(int number)
{
	(void)number;
	over = 1;
}

/* Dispatches events until a signal arrives. */
static void signalled(void)
{
	struct sigaction action = { .sa_handler = on_signal };
	void *h = connect_and_listen();

	must(!sigaction(SIGALRM, &action, NULL), "sigaction");
	/* Repeated, because the first signal may arrive before the thread waits. */
	ualarm(100000, 100000);
	while (!over)
		must(cman_dispatch(h, DISPATCH_ALL | DISPATCH_BLOCKING) >= 0, "dispatch");
	printf("signalled\n");
}

static void *dispatches(void *h)
{
	cman_dispatch(h, DISPATCH_BLOCKING);
	return NULL;
}

static void *waits(void *h)
{
	cman_barrier_register(h, "never", 0, 99);
	cman_barrier_wait(h, "never");
	return NULL;
}

static void *asks(void *h)
{
	while (cman_is_quorate(h) >= 0)
		;
	return NULL;
}

static void *connects(void *h)
{
	(void)h;
	ccs_force_connect("nosuch", 1);
	return NULL;
}

/* Cancels a thread in every blocking call, and then uses the handle again. */
static void cancelled(int without_daemon)
{
	void *(*const all[])(void *) = { dispatches, waits, asks, connects };
	const char *const names[] = { "dispatch", "barrier", "question", "connect" };
	void *h = without_daemon ? NULL : cman_init(NULL);

	for (int i = without_daemon ? 3 : 0; i < (without_daemon ? 4 : 3); i++) {
		pthread_t thread;
		void *result = NULL;

		must(!pthread_create(&thread, NULL, all[i], h), "thread");
		/* The thread may be at any point of the call. */
		poll(NULL, 0, 200);
		pthread_cancel(thread);
		pthread_join(thread, &result);
		printf("%s %s\n", names[i], result == PTHREAD_CANCELED ? "cancelled" : "ended");
		if (h)
			must(cman_is_active(h) == 1, "afterwards");
	}
}

int main(int argc, char **argv)
{
	const char *const program = argc > 1 ? argv[1] : "";

	if (!strcmp(program, "fenced"))
		fenced();
	else if (!strcmp(program, "qdiskd"))
		qdiskd();
	else if (!strcmp(program, "rgmanager"))
		rgmanager();
	else if (!strcmp(program, "clustat"))
		clustat();
	else if (!strcmp(program, "clusvcadm"))
		clusvcadm(argc > 2 ? argv[2] : "");
	else if (!strcmp(program, "cmannotifyd"))
		cmannotifyd();
	else if (!strcmp(program, "signalled"))
		signalled();
	else if (!strcmp(program, "cancelled"))
		cancelled(argc > 2);
	else
		return 2;
	return 0;
}
