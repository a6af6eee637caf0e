package sasl

import (
	"bytes"
	"fmt"
	"maps"
	"math/big"
	"testing"
)

// Decoys must match the salt formats and iteration counts of real users, and be deterministic for a
// given secret.
func TestDecoysMatchUserDistribution(t *testing.T) {
	users := map[string]CredentialParams{}
	add := func(kind string, n int, salt []byte, mechanism Scram, iterations int) {
		for i := range n {
			users[fmt.Sprint(kind, i)] = ParamsOf(mechanism, Credential{Salt: salt, Iterations: iterations})
		}
	}
	kafka := new(big.Int).Lsh(big.NewInt(1), kafkaSaltBits-1).Text(kafkaSaltBase)
	add("kafka", 100, []byte(kafka), ScramSHA512, 8192)
	add("kadm", 300, bytes.Repeat([]byte{200}, 24), ScramSHA512, 4096)
	add("old", 50, bytes.Repeat([]byte{200}, 16), ScramSHA256, 4096)
	d, again := NewDecoys([]byte("secret"), maps.Values(users)), NewDecoys([]byte("secret"), maps.Values(users))
	other, seen := NewDecoys([]byte("another secret"), maps.Values(users)), map[CredentialParams]int{}
	const names = 1000
	for i := range names {
		name := fmt.Sprint("somebody", i)
		c := d.Scram(ScramSHA512, name)
		seen[ParamsOf(ScramSHA512, c)]++
		if same := again.Scram(ScramSHA512, name); !bytes.Equal(same.Salt, c.Salt) || same.Iterations != c.Iterations {
			t.Fatalf("decoy salt of %s changed from %x to %x", name, c.Salt, same.Salt)
		}
		if bytes.Equal(other.Scram(ScramSHA512, name).Salt, c.Salt) {
			t.Fatal("decoys do not depend on the secret")
		}
	}
	asKafka, asKadm := seen[CredentialParams{ScramSHA512, 8192, 0}], seen[CredentialParams{ScramSHA512, 4096, 24}]
	if len(seen) != 2 || asKafka < names/5 || asKafka > names/3 || asKadm != names-asKafka {
		t.Errorf("got %v, want one quarter Kafka-style and the rest kadm-style", seen)
	}
}
