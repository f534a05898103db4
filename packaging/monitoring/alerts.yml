# Alerts for clusters managed by luci. Add this file to rule_files in prometheus.yml.
groups:
  - name: clusters
    rules:
      # When a scrape fails, Prometheus drops its series, and every other alert of this file ends.
      - alert: ClusterConsoleDown
        expr: (max_over_time(luci_build_info[1d]) unless on (job, instance) luci_build_info) or on () absent(luci_build_info)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: "Prometheus cannot read the metrics of luci; nobody is watching its clusters"
          description: "Check luci (systemctl status luci) and the API token of Prometheus."
      - alert: ClusterNodeMetricsMissing
        expr: up == 0 and on (job, instance) max_over_time(ricci_build_info[1d])
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Prometheus cannot read the metrics of ricci on {{ $labels.instance }}"
          description: "Start it with: systemctl start ricci"
      # Problems that no other alert of this file covers.
      - alert: ClusterHasProblem
        expr: ha_problems{kind=~"not-served|failover|task|service-degraded|quorum-device|backup|alarm|no-fence-method|fence-method-failed|channel"} > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has a problem of the kind {{ $labels.kind }}"
          description: "The overview of the cluster in luci shows the reason and what to do."
      # A service that fails a client check is down, too, and has the next alert.
      - alert: ClusterServiceDown
        expr: ha_service_down == 1 unless on (cluster, service) ha_client_check_passed == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} is down in cluster {{ $labels.cluster }}"
          description: "The overview of the cluster in luci shows the reason and what to do."
      - alert: ClusterClientCheckFails
        expr: ha_client_check_passed == 0
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} in cluster {{ $labels.cluster }} fails the client check {{ $labels.check }}"
          description: "The overview of the cluster in luci shows the reason and what to do."
      - alert: ClusterDatabaseCommitsWait
        expr: ha_database_protection{state="commits-wait"} == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.service }} in cluster {{ $labels.cluster }} cannot commit transactions, because no replica is confirming them"
      - alert: ClusterDatabaseAlone
        expr: ha_database_protection{state="alone"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "New commits of {{ $labels.service }} in cluster {{ $labels.cluster }} are on one node only"
      - alert: ClusterDatabaseCopyLags
        expr: ha_database_lag_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The replica of {{ $labels.service }} on {{ $labels.node }} is {{ $value | humanizeDuration }} behind"
      - alert: ClusterFolderAlone
        expr: ha_folder_protection{state=~"alone|no-copy"} == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The folder {{ $labels.folder }} in cluster {{ $labels.cluster }} is not on two nodes"
      # Most failovers are shorter than the interval between two scrapes.
      - alert: ClusterServiceWasDown
        expr: (ha_service_last_outage_seconds > 0) and (time() - ha_service_last_outage_timestamp_seconds < 900)
        labels: {severity: info}
        annotations:
          summary: "{{ $labels.service }} was down for {{ $value | humanizeDuration }} in cluster {{ $labels.cluster }}"
      - alert: ClusterWithoutQuorum
        expr: ha_quorate == 0
        labels: {severity: critical}
        annotations:
          summary: "Cluster {{ $labels.cluster }} has no quorum; all services are stopped"
          description: "Start the cluster software on more nodes."
      - alert: ClusterNodeFailed
        expr: ha_node_state{state=~"lost|victim"} == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} in cluster {{ $labels.cluster }} stopped responding"
      - alert: ClusterFencingFails
        expr: ha_fencing_failing == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }} in cluster {{ $labels.cluster }} cannot be fenced; its services stay down"
          description: "Check the fence device, or make sure that the node is off and confirm it in luci."
      - alert: ClusterStatusUnknown
        expr: ha_up == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "No member of cluster {{ $labels.cluster }} reports its status to luci"
      - alert: ClusterNodeAbsent
        expr: ha_node_state{state="absent"} == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} is not in cluster {{ $labels.cluster }}"
      - alert: ClusterTargetLost
        expr: ha_target_reached == 0
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }} in cluster {{ $labels.cluster }} does not reach {{ $labels.target }}"
      - alert: ClusterAgentDown
        expr: ha_node_agent_up == 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "ricci on {{ $labels.node }} in cluster {{ $labels.cluster }} does not respond"
          description: "Start it with: systemctl start ricci"
      - alert: ClusterCheckFoundProblems
        expr: ha_check_problems > 0 unless on (cluster) ha_problems{kind="check"} == 0
        labels: {severity: warning}
        annotations:
          summary: "The check of {{ $labels.check }} in cluster {{ $labels.cluster }} found problems"
          description: "Checks in luci shows the reasons and what to do."
      - alert: ClusterFencingUntested
        expr: ha_fence_method_state{state="proven"} == 0 unless on (cluster) ha_problems{kind="fencing-untested"} == 0
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "Fence method {{ $labels.method }} of {{ $labels.node }} in cluster {{ $labels.cluster }} is untested"
          description: "Test it on the node's page in luci."
      - alert: ClusterConfigurationDiffers
        expr: max by (cluster) (ha_node_conf_version) > min by (cluster) (ha_node_conf_version)
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "Nodes of cluster {{ $labels.cluster }} have different configuration versions"
      - alert: ClusterServicesLocked
        expr: ha_locked == 1
        for: 4h
        labels: {severity: warning}
        annotations:
          summary: "Services of cluster {{ $labels.cluster }} are locked; none starts or moves, also after a failure"
