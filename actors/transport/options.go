package transport

import (
	"fmt"
	"log/slog"
	"net"
	"strconv"
	"strings"
	"time"

	"github.com/asynkron/protoactor-go/remote"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/experimental"
	"google.golang.org/grpc/keepalive"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Options configures a node's transport.
type Options struct {
	Self        metadata.NodeID
	Incarnation uint64
	Build       string  // reported to peers; see Version
	Listen      Address // port 0 selects a free port
	Advertised  Address // missing parts default to the listen address
	Logger      *slog.Logger
	// Fatal is called on unrecoverable errors. If it returns, the owner must stop the transport.
	// The default logs the error.
	Fatal func(error)
	// Origin aligns peer health checks with the node's other timers, to reduce wakeups. The default
	// is the creation time.
	Origin time.Time
	// Window limits the in-flight bulk bytes per peer. The default is 64 MiB. Control traffic is
	// limited to a quarter of it.
	Window int
	// IsBusy reports whether the node has more unwritten entries than it should. Its peers then
	// pause their bulk data. It must be cheap and safe for concurrent use. The default is never
	// busy.
	IsBusy   func() bool
	Security Security
	// Callers, if not nil, observes all pings.
	Callers *CallerWatch
	// Copies, if not nil, rejects the nodes of other copies of the cluster.
	Copies CopyFilter
}

const (
	// maxMessage is the gRPC message size limit. It fits a window plus the largest entry.
	maxMessage    = 256 << 20
	writerBatch   = 8         // maximum control frames per protoactor message
	frameTarget   = 256 << 10 // size at which a frame is flushed
	largeMessage  = 32 << 10  // minimum size for a dedicated frame
	pingInterval  = 200 * time.Millisecond
	probeInterval = 10 * time.Second // ping interval while disconnected
	// busyPollInterval is the interval at which a busy node checks whether its peers may resume.
	busyPollInterval = 10 * time.Millisecond
	// dialTimeout limits connection setup, and the time that messages wait for it.
	dialTimeout    = 10 * time.Second
	redialInterval = time.Second // see dialStaggered
	dialMaxDelay   = 150 * time.Millisecond
)

// newRemoteConfig returns the protoactor configuration for one traffic class. It overrides all
// relevant defaults, which silently drop data, limit queues only by count, and reconnect slowly
// with leaks.
func newRemoteConfig(
	listen, advertised string, window int, in guard, conns *connTracker, creds credentials.TransportCredentials,
) (*remote.Config, error) {
	host, port, err := net.SplitHostPort(listen)
	if err != nil {
		return nil, fmt.Errorf("listen address %q: %w", listen, err)
	}
	portNumber, err := strconv.Atoi(port)
	if err != nil {
		return nil, fmt.Errorf("listen address %q: %w", listen, err)
	}

	if portNumber == 0 {
		advertised = "" // protoactor then reports the bound address
	}
	if strings.Contains(host, ":") {
		host = "[" + host + "]" // protoactor joins host and port with a colon
	}

	dial := []grpc.DialOption{
		grpc.WithTransportCredentials(creds),
		grpc.WithResolvers(passthroughResolver{}),
		grpc.WithStreamInterceptor(conns.interceptStream),
		grpc.WithContextDialer(newPeerDialer(in.log, peerDialer.DialContext)),
		grpc.WithConnectParams(grpc.ConnectParams{
			MinConnectTimeout: dialTimeout,
			Backoff: backoff.Config{
				BaseDelay:  20 * time.Millisecond,
				Multiplier: 1.6,
				Jitter:     0.2,
				MaxDelay:   dialMaxDelay,
			},
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 3 * time.Second}),
	}
	dial = append(dial, clientBufferOptions()...)

	serve := []grpc.ServerOption{
		grpc.Creds(creds),
		grpc.ForceServerCodecV2(frameCodec),
		grpc.ChainStreamInterceptor(in.interceptStream),
		grpc.ChainUnaryInterceptor(in.rejectUnary),
		grpc.WaitForHandlers(true), // Stop waits for stream handlers
		grpc.ConnectionTimeout(handshakeTimeout),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{
			MinTime: 5 * time.Second, PermitWithoutStream: true,
		}),
	}
	serve = append(serve, serverBufferOptions(window)...)

	// Protoactor sleeps for two seconds after each failed connection attempt, so it gets only one.
	// With WaitForReady, gRPC redials within that attempt, using the much shorter backoff above,
	// until connTracker expires the dial.
	return remote.Configure(host, portNumber,
		remote.WithAdvertisedHost(advertised),
		remote.WithDialOptions(dial...),
		remote.WithServerOptions(serve...),
		remote.WithCallOptions(grpc.WaitForReady(true), grpc.ForceCodecV2(frameCodec)),
		remote.WithEndpointWriterBatchSize(writerBatch),
		remote.WithEndpointWriterQueueSize(1024),
		remote.WithEndpointManagerBatchSize(64),
		remote.WithEndpointManagerQueueSize(1024),
		func(c *remote.Config) { c.MaxRetryCount = 1 },
	), nil
}

// clientBufferOptions returns the sender's gRPC window and buffer sizes.
func clientBufferOptions() []grpc.DialOption {
	return []grpc.DialOption{
		grpc.WithInitialWindowSize(8 << 20),
		grpc.WithInitialConnWindowSize(16 << 20),
		grpc.WithWriteBufferSize(256 << 10),
		grpc.WithReadBufferSize(256 << 10),
		experimental.WithBufferPool(frameBuffers),
		grpc.WithDefaultCallOptions(grpc.MaxCallSendMsgSize(maxMessage), grpc.MaxCallRecvMsgSize(maxMessage)),
	}
}

// minReceiveWindow is the minimum gRPC receive window, in bytes.
const minReceiveWindow = 8 << 20

// serverBufferOptions returns the receiver's gRPC window and buffer sizes. The gRPC window is at
// least the transport window, because it caps the bytes per round trip. This costs no extra memory,
// since the transport window bounds both ends together.
func serverBufferOptions(window int) []grpc.ServerOption {
	received := int32(min(max(window, minReceiveWindow), maxMessage))
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(maxMessage),
		grpc.MaxSendMsgSize(maxMessage),
		grpc.InitialWindowSize(received),
		grpc.InitialConnWindowSize(received),
		grpc.ReadBufferSize(256 << 10),
		grpc.WriteBufferSize(64 << 10),
		experimental.BufferPool(frameBuffers),
	}
}
