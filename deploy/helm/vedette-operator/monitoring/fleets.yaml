# A copy of deploy/alerts.yml. Renew it by: VEDETTE_GENERATE=1 make documents TESTS=documents::generated
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: vedette-operator-fleets
  labels:
    app.kubernetes.io/name: vedette-operator
spec:
  groups:
    - name: vedette
      rules:
        - alert: VedettePrimaryDown
          expr: min by (namespace, master_name) (redis_sentinel_master_status) == 0
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "The primary of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has been down for a minute and was not replaced"
            runbook_url: docs/alerts.md#vedetteprimarydown

        - alert: VedetteWritesRefused
          expr: min by (namespace, master_name) (vedette_group_writable) == 0 unless min by (namespace, master_name) (redis_sentinel_master_status) == 0
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "The primary of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} is up, but clients can't write: 'vedette status' names the reason"
            runbook_url: docs/alerts.md#vedettewritesrefused

        - alert: VedetteQuorumLost
          expr: min by (namespace, master_name) (redis_sentinel_master_ckquorum_status) == 0
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "Group {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} can't fail over: SENTINEL CKQUORUM names the reason"
            runbook_url: docs/alerts.md#vedettequorumlost

        - alert: VedetteCannotFailOver
          expr: min by (namespace, master_name) (vedette_group_can_fail_over) == 0 unless max by (namespace, master_name) (vedette_group_paused) == 1 unless min by (namespace, master_name) (redis_sentinel_master_ckquorum_status) == 0
          for: 2m
          labels:
            severity: warning
          annotations:
            summary: "Clients of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} would not be able to write after the loss of the primary: 'vedette doctor' names the reason"
            runbook_url: docs/alerts.md#vedettecannotfailover

        # Whatever makes `vedette status` end with 1, unless another alert reports it.
        - alert: VedetteNeedsAttention
          expr: min by (namespace, master_name) (vedette_group_healthy) == 0 unless on (namespace, master_name) ALERTS{alertstate="firing", alertname=~"Vedette(PrimaryDown|WritesRefused|QuorumLost|CannotFailOver|Paused|NotProtected|Disagreement)"}
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "'vedette status' reports a problem in {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }}"
            runbook_url: docs/alerts.md#vedetteneedsattention

        - alert: VedettePaused
          expr: max by (namespace, master_name) (vedette_group_paused) == 1
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "Automatic failovers of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} are paused"
            runbook_url: docs/alerts.md#vedettepaused

        - alert: VedetteNotProtected
          expr: min by (namespace, master_name) (vedette_group_strict_protected) == 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "Strict mode doesn't protect {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }}, or that is unknown: 'vedette explain' names the reason"
            runbook_url: docs/alerts.md#vedettenotprotected

        - alert: VedetteDataNodeDown
          expr: max by (namespace, master_name) (redis_sentinel_master_slaves - redis_sentinel_master_ok_slaves) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "A data node of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has been down for five minutes"
            runbook_url: docs/alerts.md#vedettedatanodedown

        - alert: VedetteFewReplicas
          expr: min by (namespace, master_name) (redis_sentinel_master_ok_slaves) == 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "Group {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has no replica that could take over"
            runbook_url: docs/alerts.md#vedettefewreplicas

        # The port 65536 is that of a backup.
        - alert: VedetteReplicaBehind
          expr: max by (namespace, master_name, instance) (redis_connected_slave_lag_seconds{slave_port!="65536"}) > 10
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "A replica of {{ $labels.instance }} in group {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} is {{ $value }} seconds behind"
            runbook_url: docs/alerts.md#vedettereplicabehind

        - alert: VedetteDaemonMissing
          expr: max by (namespace, master_name) (redis_sentinel_master_sentinels - redis_sentinel_master_ok_sentinels) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "A daemon that monitors {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} does not answer"
            runbook_url: docs/alerts.md#vedettedaemonmissing

        - alert: VedetteDisagreement
          expr: count by (namespace, master_name) (count by (namespace, master_name, master_address) (redis_sentinel_master_status)) > 1
          for: 1m
          labels:
            severity: critical
          annotations:
            summary: "The daemons name different primaries for {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }}"
            runbook_url: docs/alerts.md#vedettedisagreement

        - alert: VedetteTilt
          expr: max by (namespace, instance) (redis_sentinel_tilt) == 1
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} is in TILT: it declares no node down and starts no failover"
            runbook_url: docs/alerts.md#vedettetilt

        - alert: VedetteFailover
          expr: time() - max by (namespace, master_name, reason) (max_over_time(vedette_group_failover_timestamp_seconds[10m]) > 0) < 600
          labels:
            severity: info
          annotations:
            summary: "The primary of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} was replaced within the last ten minutes ({{ $labels.reason }})"
            runbook_url: docs/alerts.md#vedettefailover

        - alert: VedetteFailoverFailed
          expr: sum by (namespace, result) (increase(vedette_failovers_total{result!~"switched|switched_late"}[10m])) > 0
          labels:
            severity: warning
          annotations:
            summary: "A failover{{ with $labels.namespace }} in the namespace {{ . }}{{ end }} was aborted within the last ten minutes ({{ $labels.result }})"
            runbook_url: docs/alerts.md#vedettefailoverfailed

        - alert: VedetteFlapping
          expr: changes((max by (namespace, master_name) (redis_sentinel_master_config_epoch))[1h:30s]) >= 3
          labels:
            severity: warning
          annotations:
            summary: "The primary of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} changed {{ $value }} times within an hour"
            runbook_url: docs/alerts.md#vedetteflapping

        - alert: VedetteConfigNotSaved
          expr: sum by (namespace, instance) (increase(vedette_config_writes_total{result="error"}[10m])) > 0
          labels:
            severity: critical
          annotations:
            summary: "{{ $labels.instance }} can't save its configuration file"
            runbook_url: docs/alerts.md#vedetteconfignotsaved

        - alert: VedetteHistoryNotSaved
          expr: max by (namespace, instance) (vedette_history_waiting) > 0
          for: 10m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} can't save {{ $value }} failovers in its history"
            runbook_url: docs/alerts.md#vedettehistorynotsaved

        # A restarted daemon has no report, so the rules about backups look back.
        - alert: VedetteBackupOld
          expr: time() - max by (namespace, master_name) (max_over_time(vedette_backup_snapshot_timestamp_seconds[7d])) > 26 * 3600 and on (namespace, master_name) last_over_time(redis_sentinel_master_status[1h])
          labels:
            severity: warning
          annotations:
            summary: "The newest backup of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} is {{ $value | humanizeDuration }} old"
            runbook_url: docs/alerts.md#vedettebackupold

        - alert: VedetteBackupFailed
          expr: max by (namespace, master_name, command) (max_over_time(vedette_backup_failure_timestamp_seconds[1d])) unless max by (namespace, master_name, command) (max_over_time(vedette_backup_success_timestamp_seconds[1d])) >= max by (namespace, master_name, command) (max_over_time(vedette_backup_failure_timestamp_seconds[1d]))
          labels:
            severity: warning
          annotations:
            summary: "The backup command '{{ $labels.command }}' of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has failed"
            runbook_url: docs/alerts.md#vedettebackupfailed

        - alert: VedetteBackupShrank
          expr: min by (namespace, master_name) (vedette_backup_snapshot_keys / (vedette_backup_previous_snapshot_keys >= 100) < 0.5 and topk by (namespace, master_name) (1, vedette_backup_snapshot_timestamp_seconds))
          labels:
            severity: warning
          annotations:
            summary: "The newest backup of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has {{ $value | humanizePercentage }} of the keys of the one before"
            runbook_url: docs/alerts.md#vedettebackupshrank

        # Without a restorable time, the follower's start counts. The last two parts end the alert for a group that the
        # daemons no longer monitor, and for a Redis Cluster that the operator no longer has.
        - alert: VedetteBackupBehind
          expr: time() - (max by (namespace, master_name) (max_over_time(vedette_backup_restorable_timestamp_seconds[7d])) or min by (namespace, master_name) (min_over_time(vedette_backup_follower_start_timestamp_seconds[7d]))) > 300 unless on (namespace, master_name) (last_over_time(redis_sentinel_master_status[7d]) unless on (namespace, master_name) last_over_time(redis_sentinel_master_status[1h])) unless on (namespace, master_name) (last_over_time(redis_up{shard="0"}[7d]) unless on (namespace, master_name) last_over_time(redis_up{shard="0"}[1h]))
          labels:
            severity: warning
          annotations:
            summary: "The continuous backup of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} is {{ $value | humanizeDuration }} behind"
            runbook_url: docs/alerts.md#vedettebackupbehind

        - alert: VedetteBackupGap
          expr: time() - max by (namespace, master_name) (max_over_time(vedette_backup_gap_timestamp_seconds[1h])) < 3600
          labels:
            severity: warning
          annotations:
            summary: "The continuous backup of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.master_name }} has a gap that ended {{ $value | humanizeDuration }} ago"
            runbook_url: docs/alerts.md#vedettebackupgap

        - alert: VedetteLate
          expr: sum by (namespace, instance) (rate(vedette_loop_lateness_seconds_count[5m])) - sum by (namespace, instance) (rate(vedette_loop_lateness_seconds_bucket{le="0.25"}[5m])) > 0
          for: 5m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} runs its timers more than 250 ms late: it lacks CPU time"
            runbook_url: docs/alerts.md#vedettelate

        - alert: VedetteVersionSkew
          expr: count by (namespace) (count by (namespace, version) (vedette_build_info)) > 1
          for: 1h
          labels:
            severity: warning
          annotations:
            summary: "{{ $value }} versions of vedette have run side by side for an hour"
            runbook_url: docs/alerts.md#vedetteversionskew

        - alert: VedetteGone
          expr: up{job="vedette"} == 0
          for: 1m
          labels:
            severity: warning
          annotations:
            summary: "{{ $labels.instance }} can't be scraped"
            runbook_url: docs/alerts.md#vedettegone
