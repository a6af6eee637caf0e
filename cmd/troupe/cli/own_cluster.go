package cli

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"
)

// NewIsolatedTool returns a Tool with exactly the given connection settings. It ignores the profile
// and the environment, which may select another cluster.
func NewIsolatedTool(version string, all map[string]string) *Tool {
	return &Tool{Version: version, Timeout: defaultTimeout, resolved: all}
}

// OwnListener is a Kafka listener of this process.
type OwnListener struct {
	Bound, Advertised string // host:port
	TLS, SASL         bool
}

// NewInProcessTool returns a Tool for the first listener whose protocol matches the TROUPE_X_
// variables. The options send all connections to that listener, because a container often cannot
// reach the advertised addresses. This suffices for admin requests, which every node accepts.
func NewInProcessTool(version string, listeners []OwnListener) (*Tool, []kgo.Opt, error) {
	s := environmentSettings()
	i := slices.IndexFunc(listeners, func(l OwnListener) bool { return l.TLS == s.usesTLS() && l.SASL == s.usesSASL() })
	if i < 0 {
		return nil, nil, fmt.Errorf("no listener accepts clients %s TLS and %s SASL: set TROUPE_X_SECURITY_PROTOCOL "+
			"and an administrator's credentials (see `troupe profile --help`)",
			IfElse(s.usesTLS(), "with", "without"), IfElse(s.usesSASL(), "with", "without"))
	}

	listener := listeners[i]
	s["bootstrap.servers"] = listener.Advertised

	dial := new(net.Dialer).DialContext
	if listener.TLS {
		config, err := s.tlsConfig()
		if err != nil {
			return nil, nil, err
		}
		config.ServerName, _, _ = net.SplitHostPort(listener.Advertised)
		dial = (&tls.Dialer{Config: config}).DialContext
	}

	// Package net dials the local system if the address is a wildcard.
	dialBound := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return dial(ctx, network, listener.Bound)
	}

	// From version 5, ApiVersions names the expected node, and any other node rejects it (KIP-1242).
	versions := kversion.Stable()
	versions.SetMaxKeyVersion(kmsg.ApiVersions.Int16(), 4)
	opts := []kgo.Opt{kgo.Dialer(dialBound), kgo.MaxVersions(versions)}
	return NewIsolatedTool(version, s), opts, nil
}
