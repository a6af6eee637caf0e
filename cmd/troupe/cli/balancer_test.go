package cli

import (
	"errors"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// startClosingListener returns the address of a listener that closes every connection, and their
// count.
func startClosingListener(t *testing.T) (string, *atomic.Int32) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })

	var connections atomic.Int32
	go func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			connections.Add(1)
			conn.Read(make([]byte, 1<<16))
			conn.Close()
		}
	}()
	return l.Addr().String(), &connections
}

func TestClosedConnectionIsRetriedAsDialError(t *testing.T) {
	for _, protocol := range []string{"PLAINTEXT", "SSL"} {
		t.Run(protocol, func(t *testing.T) {
			address, connections := startClosingListener(t)
			s := settings{"bootstrap.servers": address, "security.protocol": protocol}
			opts, err := s.clientOptions("test")
			if err != nil {
				t.Fatal(err)
			}
			client, err := kgo.NewClient(append(opts, kgo.DisableClientMetrics())...)
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()

			err = pingBrokers(t.Context(), client)

			if op, ok := errors.AsType[*net.OpError](err); !ok || op.Op != "dial" {
				t.Errorf("got the error %v, want a dial error", err)
			}
			if got := connections.Load(); got != MaxConnectAttempts {
				t.Errorf("got %d connections, want %d", got, MaxConnectAttempts)
			}
			if got := s.connectError(err).Error(); !strings.Contains(got, "check the port and security.protocol") {
				t.Errorf("got the message %q, want advice to check the protocol", got)
			}
		})
	}
}

func TestPollErrorToleratesLostGroupSession(t *testing.T) {
	for name, tc := range map[string]struct {
		err       error
		wantFatal bool
	}{
		"closed connection": {err: &kgo.ErrGroupSession{Err: io.EOF}},
		"stopped node":      {err: &kgo.ErrGroupSession{Err: asDialError(io.EOF)}},
		"moved coordinator": {err: &kgo.ErrGroupSession{Err: kerr.NotCoordinator}},
		"removed member":    {err: &kgo.ErrGroupSession{Err: kerr.UnknownMemberID}},
		"denied group":      {err: &kgo.ErrGroupSession{Err: kerr.GroupAuthorizationFailed}, wantFatal: true},
		"wrong password":    {err: &kgo.ErrGroupSession{Err: kerr.SaslAuthenticationFailed}, wantFatal: true},
		"fetch error":       {err: kerr.CorruptMessage, wantFatal: true},
	} {
		var notes strings.Builder

		err := PollError(kgo.NewErrFetch(tc.err), &notes)

		if isFatal := err != nil; isFatal != tc.wantFatal {
			t.Errorf("%s: got the error %v, want fatal = %t", name, err, tc.wantFatal)
		}
		if hasNote := notes.Len() > 0; hasNote == tc.wantFatal {
			t.Errorf("%s: got the notes %q, want a note only if the command continues", name, &notes)
		}
	}
}
