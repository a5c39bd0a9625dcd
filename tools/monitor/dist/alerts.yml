# Alert rules for Prometheus. Copy this file next to prometheus.yml, and name it there:
#
#   rule_files: [cluster-alerts.yml]
#   scrape_configs:
#   - job_name: cluster-NAME            # one job for each cluster, with the monitors of all its nodes
#     static_configs: [{targets: ['node1:9664', 'node2:9664']}]
#
# Severity "critical": a service is down, or nobody takes over. "warning": the next failure may have
# consequences. "cluster status" on a node shows the reason and the remedy.
groups:
- name: cluster
  rules:
  - alert: ClusterServiceDown
    expr: max by (job, service) (clusterd_service_wanted) == 1 unless on (job, service) clusterd_service_started == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.service }} is not running on any node'
      description: 'Reason and remedy: cluster status'
  - alert: ClusterServiceFailed
    expr: max by (job, service) (clusterd_service_failed) == 1
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.service }} could not be stopped, and stays down until an operator acts'
      description: 'Remedy: clustat -l -s {{ $labels.service }}'
  - alert: ClusterServiceCheckFails
    expr: max by (job, service) (clusterd_service_check_failed) == 1
    for: 1m
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.service }} runs, but its health check fails'
      description: 'Reason and remedy: cluster status'
  - alert: ClusterServiceCrashLoop
    expr: max by (job, service) (clusterd_service_crash_loop) == 1
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.service }} fails and restarts again and again'
      description: 'Reason and remedy: cluster status'
  - alert: ClusterNotQuorate
    expr: ha_cluster_corosync_quorate == 0
    for: 30s
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.instance }} has no quorum, so no service runs there'
      description: 'Missing nodes and the remedy: cluster status'
  - alert: ClusterFencingFailed
    expr: max by (job, node) (clusterd_fence_failures) > 0
    labels: {severity: critical}
    annotations:
      summary: '{{ $labels.node }} was lost and could not be fenced, so nobody takes over its services'
      description: 'Once you have made sure that it is off: cluster fence confirm {{ $labels.node }}'
  - alert: ClusterDaemonDown
    expr: clusterd_up == 0 or up{job=~"cluster.*"} == 0
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: 'The cluster daemon or the monitor of {{ $labels.instance }} does not answer'
      description: 'Find the cause on that node with: cluster check --here'
  - alert: ClusterNodeMissing
    expr: min by (job, node) (clusterd_node_member) == 0
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.node }} is not a member of its cluster'
      description: 'Find the cause with: cluster check'
  - alert: ClusterFencingWouldFail
    expr: max by (job, node) (clusterd_fence_trouble) == 1
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.node }} could not be fenced if it were lost'
      description: 'Test its fence devices with: fence_tool check'
  - alert: ClusterLinkDown
    expr: min by (job, node, link) (clusterd_link_up and on (job, node) clusterd_node_member == 1) == 0
    for: 1m
    labels: {severity: warning}
    annotations:
      summary: 'Link {{ $labels.link }} to {{ $labels.node }} does not work'
      description: 'All paths: cman_tool links'
  - alert: ClusterWitnessDown
    expr: clusterd_witness_up == 0
    for: 2m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.instance }} cannot use the witness, so the next failure may stop the cluster'
      description: 'Reason and remedy: cluster status --full'
  # Every other warning and problem of "cluster status". The label severity is that of the metric.
  - alert: ClusterProblem
    expr: max by (job, code, severity, name) (clusterd_problem{severity!="note",code!~"daemon_down|not_quorate|service_(down|failed)|check_fails|crash_loop|fencing_(failed|pending)|node_(missing|left|fenced)|no_fence_method|fence_device_fails|link_down|witness_(refuses|unavailable|denied|foreign|split|record_missing)"})
    for: 2m
    annotations:
      summary: '{{ $labels.code }} {{ $labels.name }}'
      description: 'Reason and remedy: cluster status --full'
  - alert: ClusterMulticastBlocked
    expr: max by (job, node) (clusterd_way_copies) == 1
    for: 10m
    labels: {severity: info}
    annotations:
      summary: 'Multicast does not reach {{ $labels.node }}, so it gets unicast copies'
      description: 'Find the cause with: cluster check'
  - alert: ClusterPacketLoss
    expr: rate(clusterd_ring_frames_resent_total[5m]) > 10
    for: 10m
    labels: {severity: warning}
    annotations:
      summary: '{{ $labels.instance }} retransmits {{ $value | humanize }} frames per second'
      description: 'Loss on each path: cman_tool links'
