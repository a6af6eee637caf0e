package security

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/troupe-mq/troupe/protocol"
)

// connected is a connection to the first node, once that lets it in.
func (s tokens) connected(by sasl.Mechanism) *kgo.Broker {
	s.Helper()
	client, err := kgo.NewClient(kgo.SeedBrokers(s.at[0]), kgo.SASL(by))
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(client.Close)
	node := client.SeedBrokers()[0]
	s.until("it is not let in", func() bool { return s.answers(node) })
	return node
}

func (s tokens) answers(node *kgo.Broker) bool {
	_, err := node.Request(s.Context(), kmsg.NewPtrMetadataRequest())
	return err == nil
}

// A connection ends with its token, whether that is removed or has its time cut short.
func TestAnEndedTokensConnectionEnds(t *testing.T) {
	s, ctx := withTokens(t), within(t, patience)
	for _, after := range []time.Duration{-time.Millisecond, time.Millisecond} {
		token, err := s.users["bob"].CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
		if err != nil {
			t.Fatal(err)
		}
		node := s.connected(showing(token).AsSha256Mechanism())
		if _, err := s.users["bob"].ExpireDelegationToken(ctx, token.HMAC, after); err != nil {
			t.Fatal(err)
		}
		s.until("the connection goes on", func() bool { return !s.answers(node) })
	}
}

// Who may alter the cluster ends anybody's token at once, and prolongs none. What Kafka's tools
// send is refused, as by Kafka.
func TestAnOperatorEndsTokens(t *testing.T) {
	s, ctx := withTokens(t), within(t, patience)
	token, err := s.users["bob"].CreateDelegationToken(ctx, kadm.CreateDelegationToken{})
	if err != nil {
		t.Fatal(err)
	}
	const anybodys = protocol.ForceExpireTokenMS * time.Millisecond
	_, ended := s.users["carol"].ExpireDelegationToken(ctx, token.HMAC, anybodys)
	_, byKafkas := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, -time.Millisecond)
	_, later := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, 48*time.Hour)
	_, renewed := s.users["alice"].RenewDelegationToken(ctx, token.HMAC, time.Hour)
	for i, err := range []error{ended, byKafkas, later, renewed} {
		if !errors.Is(err, kerr.DelegationTokenOwnerMismatch) {
			t.Errorf("%d: %v", i, err)
		}
	}
	if _, err := s.users["alice"].ExpireDelegationToken(ctx, token.HMAC, anybodys); err != nil {
		t.Fatal(err)
	}
	s.until("the token holds on", func() bool {
		return logIn(t, s.at[0], showing(token).AsSha256Mechanism()) != nil
	})
}

// The open connection of a user that was deleted makes no token, by which there would be new ones.
func TestADeletedUserMakesNoToken(t *testing.T) {
	s, ctx := withTokens(t), within(t, patience)
	alter := func(less []kadm.DeleteSCRAM, more []kadm.UpsertSCRAM) {
		t.Helper()
		done, err := s.users["alice"].AlterUserSCRAMs(ctx, less, more)
		if err = errors.Join(err, done.Error()); err != nil {
			t.Fatal(err)
		}
	}
	makes := func(node *kgo.Broker) error {
		t.Helper()
		made, err := kmsg.NewPtrCreateDelegationTokenRequest().RequestWith(ctx, node)
		if err != nil {
			t.Fatal(err)
		}
		return kerr.ErrorForCode(made.ErrorCode)
	}
	alter(nil, []kadm.UpsertSCRAM{{User: "dave", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "d"}})
	open := []*kgo.Broker{
		s.connected(scram.Auth{User: "dave", Pass: "d"}.AsSha256Mechanism()),
		s.connected(plain.Auth{User: "dave", Pass: "d"}.AsMechanism()),
	}
	if err := errors.Join(makes(open[0]), makes(open[1])); err != nil {
		t.Fatal(err)
	}
	alter([]kadm.DeleteSCRAM{{User: "dave", Mechanism: kadm.ScramSha256}}, nil)
	s.until("dave logs in", func() bool {
		return logIn(t, s.at[0], scram.Auth{User: "dave", Pass: "d"}.AsSha256Mechanism()) != nil
	})
	for i, node := range open {
		if err := makes(node); err != kerr.DelegationTokenRequestNotAllowed {
			t.Errorf("%d: %v", i, err)
		}
	}
}
