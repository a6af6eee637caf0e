package metadata

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

func credential(user string, iterations int) Credential {
	c := sasl.ScramSHA256.NewCredential(make([]byte, 32), []byte("salt"), iterations)
	return Credential{User: user, Mechanism: sasl.ScramSHA256, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}
}

// Credentials are set, replaced and deleted, outlive a snapshot, and are refused below the level
// that brought them, as are those by which nobody could log in.
func TestCredentials(t *testing.T) {
	m, index := NewMachine(), uint64(0)
	apply := func(c Command) *kerr.Error {
		t.Helper()
		data, err := c.Encode()
		if err != nil {
			t.Fatal(err)
		}
		index++
		r, err := m.Apply(index, 1, data)
		if err != nil {
			t.Fatal(err)
		}
		if rejection := r.(Result).Err; rejection != nil {
			return rejection.Kafka
		}
		return nil
	}
	alter := func(c AlterCredentials) *kerr.Error { return apply(Command{AlterCredentials: &c}) }
	if err := alter(AlterCredentials{Set: []Credential{credential("a", 4096)}}); err != kerr.UnsupportedVersion {
		t.Errorf("below the level: %v", err)
	}
	if err := apply(Command{FormCluster: &FormCluster{ClusterID: "id", Levels: map[string]int16{ClusterVersion: LevelExtended}}}); err != nil {
		t.Fatal(err)
	}
	if err := alter(AlterCredentials{Set: []Credential{credential("a", 4096)}, First: true}); err != kerr.InvalidRequest || m.Image().HadUsers() {
		t.Errorf("without a secret: %v", err)
	}
	secret := []byte("that nobody knows")
	if err := alter(AlterCredentials{Set: []Credential{credential("b", 5000), credential("a", 4096)}, First: true, Secret: secret}); err != nil {
		t.Fatal(err)
	}
	if err := alter(AlterCredentials{Set: []Credential{credential("c", 4096)}, First: true}); err != nil || len(m.Image().Credentials) != 2 {
		t.Errorf("those that are not the first: %v, %v", err, m.Image().Credentials)
	}
	again := NewMachine()
	if err := again.Restore(m.Snapshot()); err != nil || !again.Image().Equal(m.Image()) || !bytes.Equal(again.Snapshot(), m.Snapshot()) {
		t.Errorf("a snapshot does not hold them: %v", err)
	}
	for _, wrong := range []Credential{credential("", 4096), credential("x", 4095), credential("x", 16385), {User: "x", Mechanism: 2, Salt: []byte("s"), Iterations: 4096}} {
		if err := alter(AlterCredentials{Set: []Credential{wrong}}); err != kerr.UnacceptableCredential {
			t.Errorf("%+v: %v", wrong, err)
		}
	}
	if err := alter(AlterCredentials{Delete: []CredentialKey{{"a", sasl.ScramSHA256}, {"b", sasl.ScramSHA256}, {"b", sasl.ScramSHA512}}}); err != nil || m.Image().Credentials != nil {
		t.Errorf("%v, %v", err, m.Image().Credentials)
	}
	if err := again.Restore(m.Snapshot()); err != nil || !again.Image().HadUsers() || !bytes.Equal(again.Image().UserSecret, secret) {
		t.Errorf("after all were deleted a snapshot does not say that there were some: %v", err)
	}
	if err := alter(AlterCredentials{Set: []Credential{credential("a", 4096)}, First: true, Secret: []byte("another that nobody knows")}); err != nil || m.Image().Credentials != nil {
		t.Errorf("the first users came back: %v, %v", err, m.Image().Credentials)
	}
	if err := alter(AlterCredentials{Set: []Credential{credential("a", 4096)}, Secret: []byte("another that nobody knows")}); err != nil || !bytes.Equal(m.Image().UserSecret, secret) {
		t.Errorf("the secret has changed: %v", err)
	}
}
