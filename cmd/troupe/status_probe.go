package main

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/storage/panics"
)

// listenerProbeTimeout limits the time that unreachable addresses add to `troupe cluster status`.
const listenerProbeTimeout = 3 * time.Second

// unreachableAddress is an advertised listener that does not respond to this machine.
type unreachableAddress struct {
	Node     int32  `json:"node"`
	Listener string `json:"listener"`
	Address  string `json:"address"`
	Error    string `json:"error"`

	// isOtherNetwork means that the listener responds on no node, while another listener responds.
	isOtherNetwork bool
}

// findUnreachableAddresses probes all listeners concurrently, and returns a non-nil slice. A node
// cannot detect that a firewall or a wrong address hides it from clients, so it remains healthy.
func findUnreachableAddresses(
	ctx context.Context, nodes []adminapi.NodeHealth, timeout time.Duration,
) []unreachableAddress {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()

	var listeners []adminapi.Listener
	results := []unreachableAddress{}
	for _, n := range nodes {
		for _, l := range n.Listeners {
			listeners = append(listeners, l)
			results = append(results, unreachableAddress{Node: n.ID, Listener: l.Name, Address: l.Address})
		}
	}

	var probes panics.Group
	for i, l := range listeners {
		probes.Go(func() {
			err := probeListener(ctx, l)
			if err != nil && ctx.Err() != nil {
				err = fmt.Errorf("no response within %s", timeout)
			}
			if err != nil {
				results[i].Error = err.Error()
			}
		})
	}
	probes.Wait()

	responsive := map[string]bool{} // by listener name
	for _, r := range results {
		if r.Error == "" {
			responsive[r.Listener] = true
		}
	}
	for i, r := range results {
		results[i].isOtherNetwork = len(responsive) > 0 && !responsive[r.Listener]
	}

	return slices.DeleteFunc(results, func(r unreachableAddress) bool { return r.Error == "" })
}

// errCertificateRequested ends a TLS handshake that requires a client certificate.
var errCertificateRequested = errors.New("the listener requests a client certificate")

// probeListener returns nil if the listener responds to ApiVersions, which requires no login, or
// requests a client certificate. It sends no credentials, so it works with any profile.
func probeListener(ctx context.Context, l adminapi.Listener) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", l.Address)
	if err != nil {
		return err
	}
	defer conn.Close()
	stop := context.AfterFunc(ctx, func() { _ = conn.Close() }) // interrupts a blocked read
	defer stop()

	if !l.TLS {
		return requestAPIVersions(conn)
	}

	host, _, _ := net.SplitHostPort(l.Address) // The dial has validated the address.
	secured := tls.Client(conn, &tls.Config{
		ServerName:         host, // A proxy can route by this name.
		InsecureSkipVerify: true, // Listeners can have different CAs, and nothing secret is sent.
		GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			// The node would count a TLS alert as a failed login, but ignores a closed connection.
			_ = conn.Close()
			return nil, errCertificateRequested
		},
	})
	if err := requestAPIVersions(secured); !errors.Is(err, errCertificateRequested) {
		return err
	}
	return nil
}

// requestAPIVersions sends an ApiVersions request and reads its response.
func requestAPIVersions(conn net.Conn) error {
	const correlationID, maxResponseBytes = 0x74726f75, 64 << 10

	formatter := kmsg.NewRequestFormatter(kmsg.FormatterClientID("troupe-status"))
	if _, err := conn.Write(formatter.AppendRequest(nil, kmsg.NewPtrApiVersionsRequest(), correlationID)); err != nil {
		return err
	}

	var header struct{ Size, CorrelationID int32 }
	if err := binary.Read(conn, binary.BigEndian, &header); err != nil {
		return fmt.Errorf("connected, but ApiVersions failed: %w", err)
	}
	if header.CorrelationID != correlationID || header.Size > maxResponseBytes {
		return errors.New("connected, but the response is not from a Kafka listener")
	}

	// Closing with unread data would reset the connection.
	_, err := io.CopyN(io.Discard, conn, int64(header.Size)-int64(binary.Size(header.CorrelationID)))
	return err
}

// printUnreachableAddresses warns about the unreachable addresses of this machine's network. They
// are not an error, because the clients may be on another network.
func printUnreachableAddresses(out io.Writer, unreachable []unreachableAddress) {
	unreachable = slices.DeleteFunc(unreachable, func(u unreachableAddress) bool { return u.isOtherNetwork })
	if len(unreachable) == 0 {
		return
	}

	fmt.Fprintln(out, "\nWARNING: these advertised addresses are unreachable from this machine:")
	for _, u := range unreachable {
		line := fmt.Sprintf("node %d, listener %s, %s: %s", u.Node, u.Listener, u.Address, u.Error)
		fmt.Fprintln(out, "  "+cli.EscapeNonPrintable(line))
	}
	fmt.Fprintln(out, "Clients that also cannot reach them cannot use the partitions that these nodes lead.")
	fmt.Fprintln(out, "Unless the addresses are meant for another network, check the firewall and advertised.listeners.")
}
