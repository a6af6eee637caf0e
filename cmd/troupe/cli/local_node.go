package cli

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io/fs"
	"net"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/localnode"
)

// findLocalNode returns the endpoints of the node that shares this command's environment. It
// returns nil if bootstrap servers are configured or no endpoints file exists. An unusable file is
// an error, because the default ports may belong to another process.
func (t *Tool) findLocalNode() (*localnode.Endpoints, error) {
	s, err := t.configuredSettings()
	if _, configured := s["bootstrap.servers"]; err != nil || configured {
		return nil, err
	}

	e, err := localnode.Read(localnode.Path())
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, Failure{Err: fmt.Errorf("find the local node: %w (to select a node, use --brokers)", err)}
	}
	return &e, nil
}

// useLocalNode sets the bootstrap server in s to the local node, if findLocalNode returns one. The
// returned options must follow those of clientOptions. They bypass the node's advertised address,
// which a port mapping can make unreachable, but still verify its certificate for that address.
func (t *Tool) useLocalNode(s settings) ([]kgo.Opt, error) {
	node, err := t.findLocalNode()
	if node == nil {
		return nil, err
	}

	listener := node.ListenerFor(s.usesTLS(), s.usesSASL())
	s["bootstrap.servers"] = listener.Local

	var config *tls.Config
	if s.usesTLS() {
		if config, err = s.tlsConfig(); err != nil {
			return nil, err
		}
	}

	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		name := address
		if address == listener.Local || address == listener.Advertised {
			address = listener.Local
			name = listener.Advertised
		}

		dialer := &net.Dialer{Timeout: ConnectTimeout}
		if config == nil {
			return dialer.DialContext(ctx, network, address)
		}
		secure := tls.Dialer{NetDialer: dialer, Config: config.Clone()}
		secure.Config.ServerName, _, _ = net.SplitHostPort(name)
		return secure.DialContext(ctx, network, address)
	}

	return []kgo.Opt{kgo.SeedBrokers(listener.Local), kgo.Dialer(dial)}, nil
}
