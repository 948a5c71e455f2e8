# The local stack: MinIO, and a sync of the files in deploy/local every ten seconds. See docs/quickstart.md.
#
#   docker compose up --detach --wait
#   docker compose down --volumes      # removes it with all its data
#
# This is not for production: the credentials are public, and there is no TLS.
name: ledgerfold

include:
  - deploy/compose.yaml # MinIO and its bucket

services:
  sync:
    build: .
    depends_on:
      bucket:
        condition: service_healthy
    command: [compact, sync, --every, 10s]
    working_dir: /data
    environment:
      LEDGERFOLD_STORE: minio://local/ledgerfold
      MC_HOST_local: http://ledgerfold:ledgerfold-local@minio:9000
    volumes:
      - ./deploy/local:/data:ro,z
    healthcheck: # passes once the table of the topic orders exists
      test: [CMD, compact, status, orders, --query, sql]
      interval: 5s
      retries: 12
