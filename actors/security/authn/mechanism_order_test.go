package authn

import (
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/sasl"
)

type sha512Users struct{ Users }

func (sha512Users) Credential(s sasl.Scram, user string) (sasl.Credential, bool) {
	return sasl.Credential{}, user == "alice" && s == sasl.ScramSHA512
}

func TestMechanismsForPrefersStoredCredentials(t *testing.T) {
	l := &Listener{
		security:   &Security{options: Options{Users: sha512Users{}}},
		mechanisms: []mechanism{{name: sasl.NameScramSHA256}, {name: sasl.NameScramSHA512}, {name: sasl.NamePlain}},
	}
	for user, want := range map[string][]string{
		"alice": {sasl.NameScramSHA512, sasl.NamePlain, sasl.NameScramSHA256},
		"bob":   {sasl.NamePlain, sasl.NameScramSHA256, sasl.NameScramSHA512},
	} {
		if got := l.MechanismsFor(user); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", user, got, want)
		}
	}
}
