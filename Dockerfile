# ringkv in an image that holds one static binary and the public certificate authorities. Builds with BuildKit and with the classic builder.
#
#   docker build -t ringkv .
#   docker run --read-only --tmpfs /tmp -v ringkv:/data -p 127.0.0.1:8080:8080 \
#     -e RINGKV_ADVERTISE=127.0.0.1 -e RINGKV_INSECURE=true ringkv
#
# Inside a container the node has to listen on all addresses to be reached at all. ringkv refuses that until it is told
# how others reach it (RINGKV_ADVERTISE) and that the network is private (RINGKV_INSECURE): publish its ports on loopback
# or on a private network only. In a cluster, each container needs a RINGKV_ADVERTISE of its own that the others reach.
# Clients may use that name, localhost or an IP address. List any other name in RINGKV_ALLOW_HOST.
#
# The node runs as user id 65532, which must own a folder of the host that is mounted on /data. It keeps its name there, so a new
# container can use the same volume.
#
# The base image follows go.mod's Go version; scripts/container-test.sh supplies it itself where no registry can be reached.

FROM golang:1.27.5-alpine AS build
WORKDIR /src

# Modules first: this layer stays valid until go.mod or go.sum change.
COPY go.mod go.sum ./
RUN go mod download

COPY . .
# The version is VERSION if that is given, else the next release and the commit: of .git only the files that name it are copied.
ARG VERSION=
# The build cache would only swell the layer. /out/data is empty: it gives the volume its owner, below.
RUN mkdir -p /out/data /out/root && mkdir -m 1777 /out/root/tmp \
 && commit=$(sh scripts/commit.sh) \
 && CGO_ENABLED=0 go build -buildvcs=false -trimpath -ldflags "-s -w -X main.version=${VERSION} -X main.revision=${commit}" -o /out/ringkv ./cmd/ringkv \
 && go clean -cache

FROM scratch
COPY --from=build /out/ringkv /ringkv
# The archiver verifies a bucket's certificate with these.
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
# A new named volume takes over the owner of the directory it is mounted on.
COPY --from=build --chown=65532:65532 /out/data /data
# "ringkv import -" keeps its input here. With --read-only, add --tmpfs /tmp, which takes over the mode of this directory.
COPY --from=build /out/root/ /

ENV RINGKV_DATA_DIR=/data \
    RINGKV_HTTP=0.0.0.0:8080 \
    RINGKV_PEER=0.0.0.0:7947 \
    RINGKV_GOSSIP=0.0.0.0:7946

USER 65532:65532
VOLUME /data
# Clients; peers; gossip over TCP and UDP.
EXPOSE 8080 7947 7946/tcp 7946/udp
HEALTHCHECK --interval=5s --timeout=3s --start-period=20s --retries=3 CMD ["/ringkv", "healthcheck"]
ENTRYPOINT ["/ringkv"]
CMD ["serve"]
