// Package source reads a Kafka-compatible cluster for mirroring: its layout, settings, ACLs and
// stored batches. It sends no request that changes the cluster, and treats all responses as
// untrusted.
package source

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/stall"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// ClientID identifies mirror connections, for example in the source's quotas.
const ClientID = "troupe-mirror"

// RequestTimeout limits the time for which an operation on the source may make no progress.
const RequestTimeout = 30 * time.Second

const (
	dialTimeout = 10 * time.Second
	// silenceTimeout limits the wait for a response, and each stall within it.
	silenceTimeout = RequestTimeout / 2
)

// maxResponseBytes is a response size limit that admits the largest batch.
const maxResponseBytes = batch.MaxBytes + 8<<20

// Client is a connection to a cluster. It is safe for concurrent use, and the caller must close it.
type Client struct {
	*kgo.Client
	calls *callSet // nil unless this package created the client
}

// New returns a client that connects on first use. Errors contain no credentials. The settings
// must come from the owner of the process: a node uses Dial.
func New(s metadata.MirrorSource) (Client, error) {
	return newLimited(s, Permissions{Unrestricted: true}, nil)
}

// newLimited is like New, but enforces p and calls admitFetch before it allocates memory for a Fetch
// response. admitFetch may block, and its error fails the fetch.
func newLimited(s metadata.MirrorSource, p Permissions, admitFetch func(bytes int) error) (Client, error) {
	if len(s.Brokers) == 0 || strings.Contains(s.String(), "@") {
		return Client{}, errors.New("the source brokers must be a list of host:port addresses")
	}

	dialer := &net.Dialer{Timeout: dialTimeout}
	dial := dialer.DialContext
	if s.TLS {
		config, err := tlsConfig(s)
		if err != nil {
			return Client{}, err
		}
		dial = (&tls.Dialer{NetDialer: dialer, Config: config}).DialContext
	}
	return newWithDialer(s, p, admitFetch, dial)
}

// newWithDialer is like newLimited, but opens connections with dial.
func newWithDialer(
	s metadata.MirrorSource, p Permissions, admitFetch func(bytes int) error, dial adminclient.DialFunc,
) (Client, error) {
	opts := []kgo.Opt{
		kgo.SeedBrokers(s.Brokers...), kgo.ClientID(ClientID), kgo.DisableClientMetrics(),
		kgo.BrokerMaxReadBytes(maxResponseBytes), kgo.FetchMaxBytes(maxResponseBytes),
		kgo.MetadataMinAge(100 * time.Millisecond), kgo.RetryTimeout(3 * time.Second),
		kgo.RequestTimeoutOverhead(silenceTimeout),
	}

	calls := &callSet{contexts: make(map[*context.Context]bool)}
	opts = append(opts, kgo.Dialer(func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		paced := stall.NewConn(conn, calls.reportProgress)
		return &checkedConn{Conn: paced, admitFetch: excludeWait(paced, admitFetch)}, nil
	}))

	if s.Mechanism != "" {
		mechanism, err := Mechanism(s, p)
		if err != nil {
			return Client{}, err
		}
		opts = append(opts, kgo.SASL(mechanism))
	}

	client, err := kgo.NewClient(opts...)
	return Client{Client: client, calls: calls}, err
}

func tlsConfig(s metadata.MirrorSource) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, InsecureSkipVerify: s.SkipVerify}
	if s.CA != "" {
		c.RootCAs = x509.NewCertPool()
		if !c.RootCAs.AppendCertsFromPEM([]byte(s.CA)) {
			return nil, errors.New("the source CA contains no PEM certificate")
		}
	}

	if s.Certificate != "" {
		pair, err := tls.X509KeyPair([]byte(s.Certificate), []byte(s.Key))
		if err != nil {
			return nil, fmt.Errorf("load the client certificate for the source: %w", err)
		}
		c.Certificates = []tls.Certificate{pair}
	}
	return c, nil
}
