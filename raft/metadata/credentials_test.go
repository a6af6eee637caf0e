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
	h := &fixture{t: t, m: NewMachine()}
	h.mustApply(Command{FormCluster: &FormCluster{ClusterID: "id"}})
	alter := func(c AlterCredentials) Command { return Command{AlterCredentials: &c} }
	userA := []Credential{newCredential("a", 4096)}
	secret, otherSecret := []byte("that nobody knows"), []byte("another that nobody knows")

	// The first users require a secret.
	h.mustRejectWithCode(alter(AlterCredentials{Set: userA, Bootstrap: true}), kerr.InvalidRequest)
	if h.m.Image().HadUsers() {
		t.Error("HadUsers = true after a rejected bootstrap, want false")
	}

	// Only the first bootstrap takes effect.
	h.mustApply(alter(AlterCredentials{
		Set:       []Credential{newCredential("b", 5000), newCredential("a", 4096)},
		Bootstrap: true,
		Secret:    secret,
	}))
	image := h.mustApply(alter(AlterCredentials{Set: []Credential{newCredential("c", 4096)}, Bootstrap: true}))
	if got := len(image.Credentials); got != 2 {
		t.Errorf("got %d credentials after a second bootstrap, want the original 2", got)
	}

	restored := mustRestore(t, h.m.Snapshot())
	expectSameImage(t, restored, h.m)
	if got, want := restored.Snapshot(), h.m.Snapshot(); !bytes.Equal(got, want) {
		t.Errorf("got snapshot %s after a restore, want %s", got, want)
	}

	for name, invalid := range map[string]Credential{
		"no user":             newCredential("", 4096),
		"too few iterations":  newCredential("x", 4095),
		"too many iterations": newCredential("x", 16385),
		"no keys":             {User: "x", Mechanism: 2, Salt: []byte("s"), Iterations: 4096},
	} {
		err := h.mustReject(alter(AlterCredentials{Set: []Credential{invalid}}))
		if err.Kafka != kerr.UnacceptableCredential {
			t.Errorf("%s: got code %v, want UNACCEPTABLE_CREDENTIAL", name, err.Kafka)
		}
	}

	// The secret outlives all users, even across a snapshot.
	image = h.mustApply(alter(AlterCredentials{
		Delete: []CredentialKey{{"a", sasl.ScramSHA256}, {"b", sasl.ScramSHA256}, {"b", sasl.ScramSHA512}},
	}))
	if image.Credentials != nil {
		t.Errorf("got credentials %v after deleting all users, want nil", image.Credentials)
	}
	if err := restored.Restore(h.m.Snapshot()); err != nil {
		t.Fatalf("restore snapshot without users: %v", err)
	}
	if !restored.Image().HadUsers() {
		t.Error("HadUsers = false after restoring a snapshot without users, want true")
	}
	if got := restored.Image().UserSecret; !bytes.Equal(got, secret) {
		t.Errorf("got restored secret %q, want %q", got, secret)
	}

	// A later bootstrap does not recreate the deleted users.
	image = h.mustApply(alter(AlterCredentials{Set: userA, Bootstrap: true, Secret: otherSecret}))
	if image.Credentials != nil {
		t.Errorf("got credentials %v after a later bootstrap, want nil", image.Credentials)
	}

	// A new user does not replace the secret.
	image = h.mustApply(alter(AlterCredentials{Set: userA, Secret: otherSecret}))
	if !bytes.Equal(image.UserSecret, secret) {
		t.Errorf("got secret %q, want the original %q", image.UserSecret, secret)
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
		{name: "create", change: AlterCredentials{Set: set256, Secret: key}, want: 1},
		{name: "change the password", change: AlterCredentials{Set: []Credential{newCredential("a", 5000)}}, want: 1},
		{name: "add a mechanism", change: AlterCredentials{Set: set512}, want: 1},
		{name: "delete the first mechanism", change: AlterCredentials{Delete: delete256}, want: 1},
		{name: "replace the only mechanism", change: AlterCredentials{Delete: delete512, Set: set256}, want: 1},
		{name: "delete", change: AlterCredentials{Delete: delete256}, want: 0},
		{name: "re-create", change: AlterCredentials{Set: set512}, want: 7},
	} {
		data := mustEncode(t, Command{AlterCredentials: &step.change})
		if _, err := m.Apply(uint64(n+1), 1, data); err != nil {
			t.Fatal(err)
		}
		if err := m.Restore(m.Snapshot()); err != nil {
			t.Fatal(err)
		}

		got, exists := m.Image().UserEpoch("a")
		if got != step.want {
			t.Errorf("%s: got epoch %d, want %d", step.name, got, step.want)
		}
		if want := step.want != 0; exists != want {
			t.Errorf("%s: got exists = %t, want %t", step.name, exists, want)
		}
	}
}
