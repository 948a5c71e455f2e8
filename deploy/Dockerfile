# The image has the programs, root certificates, /tmp and nothing else, so it needs almost no updates.
# .goreleaser.yaml says how to build it. To use it:
#
#   docker run --rm -e AWS_PROFILE -v ~/.aws:/.aws:ro -v "$PWD/deploy":/deploy:ro IMAGE \
#     compact sync /deploy/ledgerfold.yaml --every 1m --store s3://bucket/prefix
FROM scratch
COPY .release/image/ca-certificates.crt /etc/ssl/certs/
# Parquet from a pipe, some Arrow files and the demo need temporary files.
ADD .release/image/tmp.tar /
COPY compact reader compact-iceberg /bin/
ENV PATH=/bin HOME=/
USER 65534:65534
CMD ["compact", "help"]
