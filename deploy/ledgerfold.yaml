# The pipeline that the examples in this folder run; docs/sync.md explains the keys. Put in your own
# sources, and check them:
#
#   compact sync deploy/ledgerfold.yaml --dry-run --store s3://bucket/prefix
#
# Each example names the store in LEDGERFOLD_STORE.
defaults: {retention: 30d}
sources:
  - {from: s3://exports/stock/, key: id, delete-when: Op=D}

  # - from: kafka://broker:9092/shop.public.*
  #   value: debezium
  #   kafka-user: ledgerfold
  #   kafka-password: ${KAFKA_PASSWORD}
