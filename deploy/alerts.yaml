# One alarm for all faults of Ledgerfold, and one each for stuck sources, retained WAL and suspect topics, for Prometheus (rule_files).
# docs/reference/operations.md lists the faults, and what to do. The metrics are those of --metrics-file and --metrics-push.
groups:
  - name: ledgerfold
    rules:
      - alert: LedgerfoldFault
        expr: |
          # A command failed, and the same command will fail again.
          ledgerfold_exit_code > 0 < 4 or ledgerfold_exit_code == 6
          # A topic has not been compacted for an hour.
          or time() - ledgerfold_last_success_timestamp_seconds{command=~"run|sync"} > 3600
          # It has never been compacted.
          or ledgerfold_exit_code{command=~"run|sync"} > 0 unless ledgerfold_last_success_timestamp_seconds
          # Nothing writes metrics, for example because the store has no topics.
          or absent(ledgerfold_exit_code{command="run"}) unless on () ledgerfold_exit_code{command="sync"}
        annotations:
          summary: compact {{ $labels.command }} {{ $labels.topic }} does not succeed
          description: >-
            {{ if $labels.topic }}`compact status {{ $labels.topic }}` shows whether the topic can be
            read, and what to do.{{ else }}No topic was compacted. Check the schedule and the address
            of the store.{{ end }}
      - alert: LedgerfoldSourceStuck
        # An idle source makes progress each time that it is read. One that is unreachable, has a record that
        # stops the import, waits for an open transaction, or is no longer read makes none.
        expr: time() - ledgerfold_source_progress_timestamp_seconds > 3600
        annotations:
          summary: topic {{ $labels.topic }} gets nothing from {{ $labels.source }}
          description: "`compact status {{ $labels.topic }}` shows the lag and its cause."
      - alert: LedgerfoldRetainedWAL
        # Postgres keeps its log until all topics of the source have it, so a slot can fill the disk of the database.
        # All these topics have the same value, and one alarm is enough.
        expr: max without (topic) (ledgerfold_retained_wal_bytes) > 10 * 1024 ^ 3
        annotations:
          summary: a replication slot retains {{ $value | humanize1024 }}B of WAL
          description: "`compact sync FILE` names the topic that fails or is behind; see docs/reference/lag.md."
      - alert: LedgerfoldSuspect
        # It fires until the topic is repaired, or its doubts are acknowledged.
        expr: ledgerfold_doubts > 0
        annotations:
          summary: topic {{ $labels.topic }} may differ from its source
          description: "`compact status {{ $labels.topic }}` shows each doubt and its remedy."
