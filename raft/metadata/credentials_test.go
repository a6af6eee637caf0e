package metadata

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

func newCredential(user string, iterations int) Credential {
	c := sasl.ScramSHA256.NewCredential(make([]byte, 32), []byte("salt"), iterations)
	return Credential{
		User:       user,
		Mechanism:  sasl.ScramSHA256,
		Salt:       c.Salt,
		StoredKey:  c.StoredKey,
		ServerKey:  c.ServerKey,
		Iterations: c.Iterations,
	}
}

// Credentials can be set and deleted and survive a snapshot. Invalid credentials are rejected.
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
	if err := apply(Command{FormCluster: &FormCluster{ClusterID: "id"}}); err != nil {
		t.Fatal(err)
	}
	if err := alter(AlterCredentials{
		Set: []Credential{newCredential("a", 4096)}, Bootstrap: true,
	}); err != kerr.InvalidRequest || m.Image().HadUsers() {
		t.Errorf("without a secret: %v", err)
	}
	secret := []byte("that nobody knows")
	if err := alter(AlterCredentials{
		Set:       []Credential{newCredential("b", 5000), newCredential("a", 4096)},
		Bootstrap: true,
		Secret:    secret,
	}); err != nil {
		t.Fatal(err)
	}
	if err := alter(AlterCredentials{Set: []Credential{newCredential("c", 4096)}, Bootstrap: true}); err != nil ||
		len(m.Image().Credentials) != 2 {
		t.Errorf("second bootstrap was not a no-op: %v, %v", err, m.Image().Credentials)
	}
	restored := NewMachine()
	if err := restored.Restore(m.Snapshot()); err != nil || !restored.Image().Equal(m.Image()) ||
		!bytes.Equal(restored.Snapshot(), m.Snapshot()) {
		t.Errorf("snapshot did not restore the credentials: %v", err)
	}
	for _, invalid := range []Credential{
		newCredential("", 4096), newCredential("x", 4095), newCredential("x", 16385),
		{User: "x", Mechanism: 2, Salt: []byte("s"), Iterations: 4096},
	} {
		if err := alter(AlterCredentials{Set: []Credential{invalid}}); err != kerr.UnacceptableCredential {
			t.Errorf("%+v: %v", invalid, err)
		}
	}
	if err := alter(AlterCredentials{
		Delete: []CredentialKey{{"a", sasl.ScramSHA256}, {"b", sasl.ScramSHA256}, {"b", sasl.ScramSHA512}},
	}); err != nil || m.Image().Credentials != nil {
		t.Errorf("%v, %v", err, m.Image().Credentials)
	}
	if err := restored.Restore(m.Snapshot()); err != nil || !restored.Image().HadUsers() ||
		!bytes.Equal(restored.Image().UserSecret, secret) {
		t.Errorf("snapshot lost UserSecret after all users were deleted: %v", err)
	}
	if err := alter(AlterCredentials{
		Set:       []Credential{newCredential("a", 4096)},
		Bootstrap: true,
		Secret:    []byte("another that nobody knows"),
	}); err != nil || m.Image().Credentials != nil {
		t.Errorf("deleted bootstrap users were recreated: %v, %v", err, m.Image().Credentials)
	}
	if err := alter(AlterCredentials{
		Set:    []Credential{newCredential("a", 4096)},
		Secret: []byte("another that nobody knows"),
	}); err != nil || !bytes.Equal(m.Image().UserSecret, secret) {
		t.Errorf("the secret has changed: %v", err)
	}
}

func TestUserEpochChangesOnlyOnRecreation(t *testing.T) {
	key := make([]byte, sasl.ScramSHA512.Size())
	set256 := []Credential{newCredential("a", 4096)}
	set512 := []Credential{{
		User: "a", Mechanism: sasl.ScramSHA512, Salt: key, StoredKey: key, ServerKey: key, Iterations: 4096,
		UserEpoch: 99, // must be ignored
	}}
	delete256, delete512 := []CredentialKey{{"a", sasl.ScramSHA256}}, []CredentialKey{{"a", sasl.ScramSHA512}}
	m := NewMachine()
	for n, step := range []struct {
		name   string
		change AlterCredentials
		want   uint64
	}{
		{"create", AlterCredentials{Set: set256, Secret: key}, 1},
		{"change the password", AlterCredentials{Set: []Credential{newCredential("a", 5000)}}, 1},
		{"add a mechanism", AlterCredentials{Set: set512}, 1},
		{"delete the first mechanism", AlterCredentials{Delete: delete256}, 1},
		{"replace the only mechanism", AlterCredentials{Delete: delete512, Set: set256}, 1},
		{"delete", AlterCredentials{Delete: delete256}, 0},
		{"re-create", AlterCredentials{Set: set512}, 7},
	} {
		data, err := (&Command{AlterCredentials: &step.change}).Encode()
		if err != nil {
			t.Fatal(err)
		}
		if _, err := m.Apply(uint64(n+1), 1, data); err != nil {
			t.Fatal(err)
		}
		if err := m.Restore(m.Snapshot()); err != nil {
			t.Fatal(err)
		}
		if got, exists := m.Image().UserEpoch("a"); got != step.want || exists != (step.want != 0) {
			t.Errorf("%s: got epoch %d (exists = %t), want %d", step.name, got, exists, step.want)
		}
	}
}
