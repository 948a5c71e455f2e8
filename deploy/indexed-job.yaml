# Syncs the sources of ledgerfold.yaml on four machines of Kubernetes, each with a part of the topics.
#
#   kubectl create -f deploy/indexed-job.yaml
#
# It needs the ConfigMap, the image and the service account of cronjob.yaml. To run it on a schedule, make its
# spec the jobTemplate there. For one large topic see indexed-plan.yaml.
apiVersion: batch/v1
kind: Job
metadata:
  generateName: compact-sync-
spec:
  completionMode: Indexed
  completions: 4 # as in the shard below
  parallelism: 4
  backoffLimitPerIndex: 2
  podFailurePolicy:
    rules:
      - action: FailIndex # a person is needed; the other shards go on
        onExitCodes:
          containerName: compact
          operator: In
          values: [1, 2, 3, 6]
  template:
    spec:
      restartPolicy: Never
      serviceAccountName: compact
      containers:
        - name: compact
          image: registry.example/ledgerfold:latest
          command: [compact, sync, /etc/ledgerfold/ledgerfold.yaml, --shard, $(JOB_COMPLETION_INDEX)/4]
          env:
            - name: LEDGERFOLD_STORE
              value: s3://bucket/prefix
          resources:
            requests: {cpu: "2", memory: 1Gi}
            limits: {memory: 1Gi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
          envFrom: [{secretRef: {name: ledgerfold, optional: true}}] # for each ${VAR} of the file
          volumeMounts: [{name: tmp, mountPath: /tmp}, {name: file, mountPath: /etc/ledgerfold}]
      volumes: [{name: tmp, emptyDir: {}}, {name: file, configMap: {name: ledgerfold}}]
