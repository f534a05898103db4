# promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 15s
tests:
  # node1 loses power, is fenced, and web starts elsewhere.
  - interval: 15s
    input_series:
      - {series: 'ha_service_down{cluster="alpha",service="service:web"}', values: '0 0 1 1 0 0'}
      - {series: 'ha_node_state{cluster="alpha",node="node1",state="victim"}', values: '0 0 1 0 0 0'}
    alert_rule_test:
      - {eval_time: 15s, alertname: ClusterServiceDown, exp_alerts: []}
      - eval_time: 30s
        alertname: ClusterServiceDown
        exp_alerts:
          - exp_labels: {severity: critical, cluster: alpha, service: 'service:web'}
            exp_annotations:
              summary: service:web is down in cluster alpha
              description: The overview of the cluster in luci shows the reason and what to do.
      - eval_time: 30s
        alertname: ClusterNodeFailed
        exp_alerts:
          - exp_labels: {severity: critical, cluster: alpha, node: node1, state: victim}
            exp_annotations: {summary: node1 in cluster alpha stopped responding}
      - {eval_time: 60s, alertname: ClusterServiceDown, exp_alerts: []}
      - {eval_time: 60s, alertname: ClusterNodeFailed, exp_alerts: []}
  # web hangs, and is restarted. While it is not started, the check has no result.
  - interval: 15s
    input_series:
      - {series: 'ha_client_check_passed{cluster="alpha",service="service:web",check="http"}', values: '1 0 NaN 1'}
      - {series: 'ha_service_down{cluster="alpha",service="service:web"}', values: '0 1 1 0'}
    alert_rule_test:
      - {eval_time: 15s, alertname: ClusterServiceDown, exp_alerts: []}
      - eval_time: 15s
        alertname: ClusterClientCheckFails
        exp_alerts:
          - exp_labels: {severity: critical, cluster: alpha, service: 'service:web', check: http}
            exp_annotations:
              summary: service:web in cluster alpha fails the client check http
              description: The overview of the cluster in luci shows the reason and what to do.
      - {eval_time: 30s, alertname: ClusterClientCheckFails, exp_alerts: []}
  # luci has no connection to the cluster: no alert claims a state that is unknown.
  - interval: 1m
    input_series:
      - {series: 'ha_up{cluster="alpha"}', values: '0x5'}
      - {series: 'ha_quorate{cluster="alpha"}', values: 'NaN NaN NaN NaN NaN NaN'}
      - {series: 'ha_service_down{cluster="alpha",service="service:web"}', values: 'NaN NaN NaN NaN NaN NaN'}
    alert_rule_test:
      - {eval_time: 5m, alertname: ClusterWithoutQuorum, exp_alerts: []}
      - {eval_time: 5m, alertname: ClusterServiceDown, exp_alerts: []}
      - eval_time: 5m
        alertname: ClusterStatusUnknown
        exp_alerts:
          - exp_labels: {severity: warning, cluster: alpha}
            exp_annotations: {summary: No member of cluster alpha reports its status to luci}
  # luci and one ricci stop: their series end, which is not the end of all problems.
  - interval: 1m
    input_series:
      - {series: 'luci_build_info{job="luci",instance="console"}', values: '1 1 stale'}
      - {series: 'ricci_build_info{job="ricci",instance="node1"}', values: '1 1 stale'}
      - {series: 'up{job="ricci",instance="node1"}', values: '1 1 0x20'}
      - {series: 'up{job="other",instance="printer"}', values: '0x22'}
    alert_rule_test:
      - {eval_time: 1m, alertname: ClusterConsoleDown, exp_alerts: []}
      - eval_time: 5m
        alertname: ClusterConsoleDown
        exp_alerts:
          - exp_labels: {severity: critical, job: luci, instance: console}
            exp_annotations:
              summary: Prometheus cannot read the metrics of luci; nobody is watching its clusters
              description: Check luci (systemctl status luci) and the API token of Prometheus.
      - eval_time: 15m
        alertname: ClusterNodeMetricsMissing
        exp_alerts:
          - exp_labels: {severity: warning, job: ricci, instance: node1}
            exp_annotations:
              summary: Prometheus cannot read the metrics of ricci on node1
              description: 'Start it with: systemctl start ricci'
  - interval: 1m
    input_series:
      - {series: 'ha_folder_protection{cluster="alpha",folder="shop",state="alone"}', values: '0 1x7'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ClusterFolderAlone, exp_alerts: []}
      - eval_time: 7m
        alertname: ClusterFolderAlone
        exp_alerts:
          - exp_labels: {severity: warning, cluster: alpha, folder: shop, state: alone}
            exp_annotations: {summary: 'The folder shop in cluster alpha is not on two nodes'}
  # The only standby of db falls behind, and the primary continues alone. Later its commits wait.
  - interval: 1m
    input_series:
      - {series: 'ha_database_protection{cluster="alpha",service="service:db",state="commits-wait"}', values: '0x7 1x3'}
      - {series: 'ha_database_protection{cluster="alpha",service="service:db",state="alone"}', values: '0 1x6 0x3'}
      - {series: 'ha_database_lag_seconds{cluster="alpha",service="service:db",node="node2"}', values: '0 90x6 NaN'}
    alert_rule_test:
      - {eval_time: 3m, alertname: ClusterDatabaseAlone, exp_alerts: []}
      - eval_time: 7m
        alertname: ClusterDatabaseAlone
        exp_alerts:
          - exp_labels: {severity: warning, cluster: alpha, service: 'service:db', state: alone}
            exp_annotations: {summary: 'New commits of service:db in cluster alpha are on one node only'}
      - eval_time: 7m
        alertname: ClusterDatabaseCopyLags
        exp_alerts:
          - exp_labels: {severity: warning, cluster: alpha, service: 'service:db', node: node2}
            exp_annotations: {summary: 'The replica of service:db on node2 is 1m 30s behind'}
      - {eval_time: 8m, alertname: ClusterDatabaseCommitsWait, exp_alerts: []}
      - eval_time: 9m
        alertname: ClusterDatabaseCommitsWait
        exp_alerts:
          - exp_labels: {severity: critical, cluster: alpha, service: 'service:db', state: commits-wait}
            exp_annotations: {summary: 'service:db in cluster alpha cannot commit transactions, because no replica is confirming them'}
