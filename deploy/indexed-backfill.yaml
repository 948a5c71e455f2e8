# Loads the source of a topic on four machines of Kubernetes; see docs/large-tables.md. The sync file is in
# the ConfigMap of cronjob.yaml.
#
#   export LEDGERFOLD_STORE=s3://bucket/prefix
#   plan=$(compact plan orders --backfill --sync deploy/ledgerfold.yaml --tasks 4 --max-memory 1GiB -o json | jq -r .plan)
#   job=$(sed "s/PLAN-ID/$plan/" deploy/indexed-backfill.yaml | kubectl create -o name -f -)
#   kubectl wait --for=jsonpath='{.status.conditions}' --timeout=6h "$job" && compact commit "$plan" --sync deploy/ledgerfold.yaml
#
# A backfill has four rounds, so completions is four times --tasks. A task that starts before the rounds
# that it needs have ended exits with code 4, and is tried again. If the job fails, compact commit prints why.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: compact-backfill-
spec:
  completionMode: Indexed
  completions: 16
  parallelism: 4
  backoffLimitPerIndex: 20
  podFailurePolicy:
    rules:
      - action: FailJob # the plan is void, or a person is needed
        onExitCodes:
          containerName: compact
          operator: In
          values: [1, 2, 3, 5, 6]
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: compact
      containers:
        - name: compact
          image: registry.example/ledgerfold:latest
          command: [compact, task, PLAN-ID, $(JOB_COMPLETION_INDEX), --sync, /etc/ledgerfold/ledgerfold.yaml]
          env:
            - name: LEDGERFOLD_STORE
              value: s3://bucket/prefix
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {memory: 1Gi} # as in the plan
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
          envFrom: [{secretRef: {name: ledgerfold, optional: true}}] # for each ${VAR} of the file
          volumeMounts: [{name: tmp, mountPath: /tmp}, {name: file, mountPath: /etc/ledgerfold}]
      volumes: [{name: tmp, emptyDir: {}}, {name: file, configMap: {name: ledgerfold}}]
