/* Calls the functions of COROSYNC_VOTEQUORUM_1.1 on a quorate node, and prints the results. */
#include <corosync/votequorum.h>
#include <stdio.h>

static void on_quorum(votequorum_handle_t handle, uint64_t context, uint32_t quorate,
		      uint32_t count, votequorum_node_t *nodes)
{
	(void)handle, (void)context, (void)nodes;
	printf("quorate %u with %u nodes\n", quorate, count);
}

int main(void)
{
	votequorum_model_v1_data_t model = { .model = 2, .votequorum_quorum_notify_fn = on_quorum };
	votequorum_handle_t handle;
	uint32_t size = 99;
	char data[8] = "";

	printf("unknown model: %d\n", votequorum_model_initialize(&handle, &model));
	model.model = VOTEQUORUM_MODEL_V1;
	printf("initialize: %d\n", votequorum_model_initialize(&handle, &model));
	printf("track: %d\n", votequorum_trackstart(handle, 0, CS_TRACK_CURRENT));
	/* One notice is for the quorum, and one for the node list. */
	votequorum_dispatch(handle, CS_DISPATCH_ONE);
	votequorum_dispatch(handle, CS_DISPATCH_ONE);
	printf("get: %d", votequorum_get_qdevice_extra_info(handle, 2, &size, data));
	printf(", size %u\n", size);
	printf("set nothing: %d\n", votequorum_set_qdevice_extra_info(handle, 0, data));
	printf("set: %d\n", votequorum_set_qdevice_extra_info(handle, sizeof data, data));
	return votequorum_finalize(handle) != CS_OK;
}
