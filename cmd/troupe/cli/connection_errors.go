package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"strings"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/mirror/source"
)

// ErrUnreachable indicates that Tool.Dial received no response from any bootstrap server.
var ErrUnreachable = errors.New("network error: cannot connect to any broker")

// TLSRemedy returns the remedy for a failed TLS handshake, or "" if err is not a TLS error.
func TLSRemedy(err error) string {
	var op *net.OpError
	switch {
	case errors.As(err, new(x509.HostnameError)):
		return "connect with a host name that the certificate lists, or reissue the certificate"
	case errors.As(err, new(x509.CertificateInvalidError)):
		return "renew the node's certificate, or correct this machine's clock"
	case errors.As(err, new(*tls.CertificateVerificationError)):
		return "set ssl.ca.location to the cluster's CA certificate (see `troupe profile --help`)"
	case errors.As(err, new(tls.RecordHeaderError)):
		return "this port does not use TLS: check the address and security.protocol"
	case errors.As(err, &op) && op.Op == "remote error": // crypto/tls does not export received alerts.
		return "the node rejected the handshake: check the client certificate (ssl.certificate.location)"
	}
	return ""
}

// connectError classifies a failure of the first request and adds the remedy.
func (s settings) connectError(err error) error {
	servers := Sanitize(redactValue("bootstrap.servers", s["bootstrap.servers"]))
	cause := DescribeError(err, "")

	switch {
	case errors.Is(err, context.Canceled):
		return Failure{err}
	case errors.Is(err, kerr.SaslAuthenticationFailed), errors.Is(err, kerr.UnsupportedSaslMechanism),
		errors.Is(err, source.ErrNoToken):
		return Failf("authentication failed at %s: %s", servers, cause)
	case errors.Is(err, kerr.IllegalSaslState):
		return Failf("authentication failed at %s: %s\nthis listener may not use SASL: check security.protocol",
			servers, cause)
	case TLSRemedy(err) != "":
		return Failf("TLS handshake with %s failed: %s\n%s", servers, cause, TLSRemedy(err))
	case isUnreachable(err):
		remedy := "check the addresses and firewall rules, and that the nodes are running"
		if servers == defaultBrokers {
			remedy = "specify brokers with --bootstrap-server host:port, TROUPE_BROKERS or a profile, or run " +
				"`troupe dev` to start a local cluster"
		}
		return Failf("%w at %s: %v\n%s", ErrUnreachable, servers, err, remedy)
	case !s.usesSASL() && strings.Contains(cause, "SASL"): // kgo.ErrFirstReadEOF has no accessor for its kind.
		return Failf("authentication required at %s: %s\nset sasl.username and its password, or select a profile",
			servers, cause)
	}

	// A wrong protocol, a node that rejects all clients and a load balancer without a node all close
	// the connection without a response.
	return Failf("no Kafka response from %s: %s\nthe client connected %s TLS: check the port and security.protocol; "+
		"if both are correct, `troupe cluster status` shows whether the nodes are down or reject clients",
		servers, cause, IfElse(s.usesTLS(), "with", "without"))
}

// PollError returns the first error of a poll that must end the command. It only prints the error of
// a group session that an outage has ended, because the client joins the group again.
func PollError(fetched kgo.Fetches, notes io.Writer) error {
	for _, e := range fetched.Errors() {
		code, isResponse := errors.AsType[*kerr.Error](e.Err)
		wasRemoved := code == kerr.UnknownMemberID || code == kerr.IllegalGeneration
		isPermanent := (isResponse && !code.Retriable && !wasRemoved) || TLSRemedy(e.Err) != ""
		if isPermanent || !errors.As(e.Err, new(*kgo.ErrGroupSession)) {
			return e.Err
		}
		fmt.Fprintf(notes, "%s; joining the group again\n", Sanitize(e.Err.Error()))
	}
	return nil
}

// errorRecorder is a kgo.Logger that retains the most recent broker or network error. franz-go has
// no hook for the errors that it retries, and returns only the context's error after a timeout.
type errorRecorder struct{ last atomic.Pointer[string] }

// retriedBatch matches the error of a batch in franz-go's summary of a Produce response.
var retriedBatch = regexp.MustCompile(`retrying@-?\d+,\d+\((.*?)\)}`)

// Level implements kgo.Logger.
func (*errorRecorder) Level() kgo.LogLevel { return kgo.LogLevelDebug }

// Log implements kgo.Logger. It is safe for concurrent use.
func (r *errorRecorder) Log(_ kgo.LogLevel, _ string, keyvals ...any) {
	for _, value := range keyvals {
		switch value := value.(type) {
		case error:
			if isBrokerError(value) {
				r.last.Store(new(value.Error()))
			}
		case string:
			if m := retriedBatch.FindStringSubmatch(value); m != nil {
				r.last.Store(&m[1])
			}
		}
	}
}

// isBrokerError reports whether err is an error response or a failed connection attempt. It excludes
// errors that result from the command's own cancellation, and the routine first JoinGroup response.
func isBrokerError(err error) bool {
	if op, ok := errors.AsType[*net.OpError](err); ok && op.Op == "dial" {
		return !errors.Is(err, context.Canceled)
	}

	isErrorResponse := errors.As(err, new(*kerr.Error)) && !errors.Is(err, kerr.MemberIDRequired)
	return isErrorResponse || TLSRemedy(err) != ""
}

// WithLastBrokerError appends the client's most recent broker error, if any, to a timeout error.
func (s *Session) WithLastBrokerError(err error) error {
	if last := s.recorder.last.Load(); last != nil && err != nil {
		return fmt.Errorf("%w; last broker error: %s", err, Sanitize(*last))
	}
	return err
}

// CommandError is like the CommandError function, but adds the last broker error to a timeout.
func (s *Session) CommandError(err error) error {
	err = CommandError(err)
	if HasCause(err, context.DeadlineExceeded) {
		return s.WithLastBrokerError(err)
	}
	return err
}
