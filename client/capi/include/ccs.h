/*
 * libccs, version 3: queries the configuration that the cluster daemon of this node uses. Link with
 * -lccs. Failed calls return a negative errno.
 *
 * Queries: /a/b[N]/c[@k="v"]/@attribute, /a/child::*[N]/@attribute, /a/b/@* for all attributes as
 * name=value. Indexes begin at 1, and paths at the root.
 */
#ifndef CLUSTER_CCS_H
#define CLUSTER_CCS_H

#ifdef __cplusplus
extern "C" {
#endif

/* Return a positive descriptor. A blocking call retries every second until the daemon runs. */
int ccs_connect(void);
int ccs_force_connect(const char *cluster_name, int blocking);
int ccs_disconnect(int desc);

/* Each call returns the next result. The caller frees it. ENODATA: no further results. */
int ccs_get(int desc, const char *query, char **rtn);
int ccs_get_list(int desc, const char *query, char **rtn);

/* Not supported: a configuration can only be replaced as a whole. */
int ccs_set(int desc, const char *path, char *val);

/* Returns the configured name of a node, given a name with the same address. Free the result. */
int ccs_lookup_nodename(int desc, const char *nodename, char **rtn);

/* Sets the configured values, and leaves the others unchanged. logfile: at least 4096 bytes. */
void ccs_read_logging(int desc, const char *name, int *debug, int *mode, int *syslog_facility,
		      int *syslog_priority, int *logfile_priority, char *logfile);

/* Has no effect. Exists for compatibility. */
extern int fullxpath;

#ifdef __cplusplus
}
#endif

#endif
