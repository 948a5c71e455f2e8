sources:
  - {from: orders.csv, topic: synced, key: id}
