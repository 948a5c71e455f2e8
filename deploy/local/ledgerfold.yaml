# What the local stack syncs; compose.yaml names the store. To add a source, put its files into this
# folder and list it here. The next cycle picks it up.
defaults:
  columns: detect
sources:
  - from: orders
    key: id
