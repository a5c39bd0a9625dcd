/*
 * The interface of CMAN's libraries, as compiled into existing programs on x86-64: offsets, sizes and
 * constants, written by hand and independent of our headers. Programs that include this file stand
 * for such binaries.
 */
#ifndef ORIGINAL_H
#define ORIGINAL_H

#include <stddef.h>
#include <stdint.h>
#include <sys/time.h>

struct original_address {
	int length;
	char socket_address[28];
};

struct original_node {
	int id;
	struct original_address address;
	char name[256];
	int member;
	int incarnation;
	struct timeval joined;
};

struct original_version {
	unsigned int major, minor, patch, config;
};

struct original_cluster {
	char name[17];
	uint16_t number;
	uint32_t generation;
};

struct original_device {
	char name[256];
	int state;
	int votes;
};

struct original_extra {
	int state, flags, votes, total, expected, quorum, members;
	char ports[32];
	int addresses;
	char address[1];
};

enum { EVENT_CLOSED, EVENT_STATE, EVENT_OPENED, EVENT_SHUTDOWN, EVENT_CONFIG };
enum { DISPATCH_ONE = 0, DISPATCH_ALL = 1, DISPATCH_BLOCKING = 2 };

struct original_group {
	uint32_t length;
	char value[128];
};

struct original_group_callbacks {
	void (*deliver)(uint64_t h, const struct original_group *group, uint32_t node, uint32_t pid,
			void *message, size_t length);
	void *changed;
};

#ifndef LIBCMAN_VERSION
int cpg_initialize(uint64_t *h, struct original_group_callbacks *callbacks);
int cpg_join(uint64_t h, const struct original_group *group);

typedef void (*original_event)(void *h, void *private, int reason, int arg);
typedef void (*original_data)(void *h, void *private, char *buf, int len, uint8_t port, int node);

void *cman_init(void *private);
void *cman_admin_init(void *private);
int cman_finish(void *h);
int cman_start_notification(void *h, original_event callback);
int cman_stop_notification(void *h);
int cman_get_fd(void *h);
int cman_dispatch(void *h, int flags);
int cman_replyto_shutdown(void *h, int yes);
int cman_is_active(void *h);
int cman_is_quorate(void *h);
int cman_is_listening(void *h, int node, uint8_t port);
int cman_get_version(void *h, struct original_version *version);
int cman_get_cluster(void *h, struct original_cluster *cluster);
int cman_get_node_count(void *h);
int cman_get_subsys_count(void *h);
int cman_get_nodes(void *h, int most, int *count, struct original_node *nodes);
int cman_get_node(void *h, int id, struct original_node *node);
int cman_get_node_addrs(void *h, int id, int most, int *count, struct original_address *addresses);
int cman_get_fenceinfo(void *h, int id, uint64_t *when, int *fenced, char *agent);
int cman_node_fenced(void *h, int id, uint64_t when, char *agent);
int cman_kill_node(void *h, int id);
int cman_shutdown(void *h, int flags);
int cman_set_dirty(void *h);
int cman_send_data(void *h, const void *buf, int len, int flags, uint8_t port, int node);
int cman_start_recv_data(void *h, original_data callback, uint8_t port);
int cman_end_recv_data(void *h);
int cman_register_quorum_device(void *h, char *name, int votes);
int cman_unregister_quorum_device(void *h);
int cman_poll_quorum_device(void *h, int available);
int cman_get_quorum_device(void *h, struct original_device *device);
int cman_barrier_register(void *h, const char *name, int flags, int nodes);
int cman_barrier_wait(void *h, const char *name);

int ccs_connect(void);
int ccs_force_connect(const char *cluster, int blocking);
int ccs_disconnect(int desc);
int ccs_get(int desc, const char *query, char **value);
int ccs_get_list(int desc, const char *query, char **value);
void ccs_read_logging(int desc, const char *name, int *debug, int *mode, int *facility,
		      int *priority, int *file_priority, char *file);
#endif

#endif
