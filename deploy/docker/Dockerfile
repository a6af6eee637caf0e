# The image contains the binary, CA certificates and a /tmp directory for `troupe storage`. Build it
# from the repository root:
#   docker build -f deploy/docker/Dockerfile -t troupe .
FROM golang:1.26 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags="-s -w" -o /out/troupe ./cmd/troupe && mkdir -p /out/data /out/tmp

FROM scratch
COPY --from=build /etc/ssl/certs/ca-certificates.crt /etc/ssl/certs/
COPY --from=build /out/troupe /troupe
COPY --from=build --chown=65532:65532 /out/tmp /tmp
COPY --from=build --chown=65532:65532 /out/data /var/lib/troupe
USER 65532:65532
ENV TROUPE_DATA_DIR=/var/lib/troupe
VOLUME /var/lib/troupe
EXPOSE 9092 9093 9094 9095
HEALTHCHECK --interval=5s --timeout=3s --start-period=30s CMD ["/troupe", "cluster", "ready"]
ENTRYPOINT ["/troupe"]
CMD ["server"]
