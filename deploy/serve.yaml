# Answers HTTP requests on Kubernetes: POST /sync and /run, the metrics, the Iceberg catalog and the console.
#
#   kubectl create secret generic compact-serve \
#     --from-literal=api-token="$(openssl rand -hex 32)" --from-literal=page-token="$(openssl rand -hex 32)"
#   kubectl apply -f deploy/serve.yaml
#   curl -H "Authorization: Bearer $API_TOKEN" -X POST http://compact-serve:8080/sync
#
# Prometheus needs the same token, as authorization.credentials_file. The connection is not encrypted, so put
# an ingress with TLS in front of it for clients outside the cluster. The ConfigMap, the image and the service
# account are those of cronjob.yaml.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: compact-serve
spec:
  selector:
    matchLabels: {app: compact-serve}
  template:
    metadata:
      labels: {app: compact-serve}
    spec:
      serviceAccountName: compact
      containers:
        - name: compact
          image: registry.example/ledgerfold:latest
          command: [compact, serve, --sync, /etc/ledgerfold/ledgerfold.yaml, --listen, ":8080", --max-duration, 10m]
          env:
            - name: LEDGERFOLD_STORE
              value: s3://bucket/prefix
            - name: LEDGERFOLD_API_TOKEN
              valueFrom:
                secretKeyRef: {name: compact-serve, key: api-token}
            - name: LEDGERFOLD_TOKEN
              valueFrom:
                secretKeyRef: {name: compact-serve, key: page-token}
          readinessProbe:
            httpGet: {path: /healthz, port: 8080} # needs no token
          resources:
            requests: {cpu: "1", memory: 512Mi}
            limits: {memory: 1Gi}
          securityContext:
            runAsNonRoot: true
            readOnlyRootFilesystem: true
            allowPrivilegeEscalation: false
          envFrom: [{secretRef: {name: ledgerfold, optional: true}}] # for each ${VAR} of the file
          volumeMounts: [{name: tmp, mountPath: /tmp}, {name: file, mountPath: /etc/ledgerfold}]
      volumes: [{name: tmp, emptyDir: {}}, {name: file, configMap: {name: ledgerfold}}]
---
apiVersion: v1
kind: Service
metadata:
  name: compact-serve
spec:
  selector: {app: compact-serve}
  ports: [{port: 8080}]
