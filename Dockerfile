# Builds the programs from this source tree:
#
#   docker build -t ledgerfold .
#
# The image has the same contents as that of a release, which deploy/Dockerfile makes from finished programs.
FROM golang:1.27 AS build
ENV CGO_ENABLED=0 GOTOOLCHAIN=auto
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN go build -ldflags='-s -w' -o /image/bin/ ./cmd/...
RUN mkdir -m 1777 /image/tmp

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /image/ /
ENV PATH=/bin HOME=/
USER 65534:65534
CMD ["compact", "help"]
