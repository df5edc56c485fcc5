# Build in the repository's root directory: docker build -f deploy/docker/Dockerfile --build-arg VERSION=1.2.3 -t weir .
FROM --platform=$BUILDPLATFORM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
ARG TARGETARCH
ARG VERSION
RUN CGO_ENABLED=0 GOARCH=$TARGETARCH go build -trimpath -o /weir \
    -ldflags "-s -w -X github.com/weir-project/weir/internal/base/version.release=${VERSION:+v$VERSION}" ./cmd/weir

FROM debian:bookworm-slim
# A new volume takes its owner from the directory that it is mounted on.
RUN useradd --uid 10001 --user-group --home-dir /var/lib/weir --shell /usr/sbin/nologin weir && \
    install -d -o weir -g weir -m 750 /var/lib/weir /var/lib/weir-cluster /etc/weir
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /weir /usr/local/bin/weir
USER 10001:10001
WORKDIR /var/lib/weir
ENV WEIR_DATA=/var/lib/weir/data
ENTRYPOINT ["weir"]
CMD ["--help"]
