# Syncs the sources of ledgerfold.yaml every five minutes, on Kubernetes.
#
#   kubectl create configmap ledgerfold --from-file deploy/ledgerfold.yaml
#   kubectl create secret generic ledgerfold --from-env-file secrets.env    # if the file has variables
#   kubectl apply -f deploy/cronjob.yaml
#
# .goreleaser.yaml makes the image; push it to your own registry. The service account needs
# permissions for the store and the inputs; see docs/stores.md.
apiVersion: batch/v1
kind: CronJob
metadata:
  name: compact-sync
spec:
  schedule: "*/5 * * * *"
  concurrencyPolicy: Forbid # saves work; overlapping runs do no harm
  startingDeadlineSeconds: 300
  jobTemplate:
    spec:
      backoffLimit: 1 # the next job tries again anyway
      activeDeadlineSeconds: 1200 # what a run has committed stays
      podFailurePolicy:
        rules:
          - action: FailJob # these need a person; others are tried again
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
              command: [compact, sync, /etc/ledgerfold/ledgerfold.yaml, --max-duration, 15m]
              env:
                - name: LEDGERFOLD_STORE
                  value: s3://bucket/prefix
              resources:
                requests: {cpu: "1", memory: 512Mi}
                limits: {memory: 1Gi} # a run stays below it
              securityContext:
                runAsNonRoot: true
                readOnlyRootFilesystem: true
                allowPrivilegeEscalation: false
              envFrom: [{secretRef: {name: ledgerfold, optional: true}}] # for each ${VAR} of the file
              volumeMounts: [{name: tmp, mountPath: /tmp}, {name: file, mountPath: /etc/ledgerfold}]
          volumes: [{name: tmp, emptyDir: {}}, {name: file, configMap: {name: ledgerfold}}]
