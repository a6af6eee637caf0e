package transport

import (
	"errors"
	"net"
	"time"

	"golang.org/x/time/rate"
	"google.golang.org/grpc/credentials"
)

// singleNodeLogInterval limits the log of rejected connections, because a joining node retries.
const singleNodeLogInterval = 5 * time.Second

const anonymousPeersRemedy = "require peer TLS (see troupe tls --help), or set peer.allow.anonymous to true " +
	"(TROUPE_PEER_ALLOW_ANONYMOUS=true)"

var errSingleNode = errors.New("transport: a secured single node accepts no peer connections")

// singleNodeCredentials implements Security.RejectWhileAlone. It rejects a connection before gRPC
// reads from it, which covers every kind of message.
//
// The peers come from the cluster metadata as well as the configuration. A node that others have
// joined therefore accepts connections, although it is still configured as a single node.
type singleNodeCredentials struct {
	credentials.TransportCredentials
	transport *GRPCTransport
	logLimit  rate.Sometimes
}

// rejectWhileAlone wraps creds to reject incoming connections while r has no peers.
func (r *GRPCTransport) rejectWhileAlone(creds credentials.TransportCredentials) credentials.TransportCredentials {
	return &singleNodeCredentials{
		TransportCredentials: creds, transport: r, logLimit: rate.Sometimes{Interval: singleNodeLogInterval},
	}
}

// warnOpenPeerPorts logs once that a peer ends the protection of Security.RejectWhileAlone. The
// startup checks cannot detect this, because the peers of a grown cluster come from its metadata.
func (r *GRPCTransport) warnOpenPeerPorts() {
	if !r.options.Security.RejectWhileAlone {
		return
	}

	r.openPortsWarning.Do(func() {
		r.log.Warn("this secured node has peers, but no authentication on control.listen and bulk.listen, so any " +
			"process that connects can read and modify all data; " + anonymousPeersRemedy)
	})
}

// ServerHandshake implements credentials.TransportCredentials. gRPC closes raw after an error.
func (c *singleNodeCredentials) ServerHandshake(raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	// A node that watches for callers has no data to protect yet, and must receive their pings.
	if len(c.transport.listPeers()) > 0 || c.transport.options.Callers.admit(raw) {
		return c.TransportCredentials.ServerHandshake(raw)
	}

	// A TCP health check sends nothing, and must not cause a warning. gRPC has set a deadline.
	if _, err := raw.Read(make([]byte, 1)); err != nil {
		return nil, nil, err
	}

	c.logLimit.Do(func() {
		c.transport.log.Warn("rejected incoming peer connection: this single node is secured, but cannot "+
			"authenticate peers; to add nodes, "+anonymousPeersRemedy, "address", raw.RemoteAddr().String())
	})
	return nil, nil, errSingleNode
}

// Clone implements credentials.TransportCredentials. Clones share all state.
func (c *singleNodeCredentials) Clone() credentials.TransportCredentials { return c }
