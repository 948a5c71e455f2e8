# Runs one long compaction on four machines of Kubernetes, for example the first one of a large
# topic. For the regular work use cronjob.yaml.
#
#   export LEDGERFOLD_STORE=s3://bucket/prefix
#   plan=$(compact plan orders --save --tasks 4 --max-memory 1GiB -o json | jq -r .plan)
#   job=$(sed "s/PLAN-ID/$plan/" deploy/indexed-plan.yaml | kubectl create -o name -f -)
#   kubectl wait --for=jsonpath='{.status.conditions}' --timeout=6h "$job" && compact commit "$plan"
#
# A plan with --tasks 4 has the resolve tasks 0 to 3 and the write tasks 4 to 7. A write task that
# starts before all keys are resolved exits with code 4, and is tried again. If the job fails, compact
# commit prints why.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: compact-tasks-
spec:
  completionMode: Indexed
  completions: 8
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
          command: [compact, task, PLAN-ID, $(JOB_COMPLETION_INDEX)]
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
          volumeMounts: [{name: tmp, mountPath: /tmp}]
      volumes: [{name: tmp, emptyDir: {}}]
