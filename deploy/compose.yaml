# An S3 server on this machine, with Docker. `go run ./localstack` does the same without.
# ../compose.yaml includes this file, and adds a scheduled sync.
#
#   docker compose -f deploy/compose.yaml up -d --wait
#   export AWS_ACCESS_KEY_ID=ledgerfold AWS_SECRET_ACCESS_KEY=ledgerfold-local
#   export LEDGERFOLD_STORE='s3://ledgerfold/demo?endpoint=http://127.0.0.1:9000&region=us-east-1'
#   compact demo
#
# The console is at http://127.0.0.1:9001. To remove the server and all its data:
# docker compose -f deploy/compose.yaml down --volumes
#
# This is not for production: the credentials are in this file, there is no TLS, and no
# second copy of the data.
name: ledgerfold

services:
  minio:
    # The last release that was published as an image; Docker Hub no longer has it.
    # Conditional writes work on one disk.
    # On several disks it ignores the condition while it has no read quorum.
    image: quay.io/minio/minio:RELEASE.2025-09-07T16-13-09Z
    command: server /data --console-address :9001
    environment:
      MINIO_ROOT_USER: ledgerfold
      MINIO_ROOT_PASSWORD: ledgerfold-local
    ports: # on loopback only, because the credentials are public
      - 127.0.0.1:9000:9000
      - 127.0.0.1:9001:9001
    volumes:
      - data:/data
    healthcheck:
      test: [CMD, mc, ready, local]
      interval: 2s
      retries: 30

  # Creates the bucket, and keeps running so that --wait can see the result.
  bucket:
    image: quay.io/minio/mc:RELEASE.2025-08-13T08-35-41Z
    depends_on:
      minio:
        condition: service_healthy
    environment:
      MC_HOST_local: http://ledgerfold:ledgerfold-local@minio:9000
    entrypoint: [sh, -c, "mc mb --ignore-existing local/ledgerfold && touch /tmp/done && exec tail -f /dev/null"]
    healthcheck:
      test: [CMD, test, -e, /tmp/done]
      interval: 2s
      retries: 30
    init: true # passes signals to the shell

volumes:
  data:
