package metadata

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Credential is what the cluster keeps of a user's password for one mechanism of SCRAM: enough to
// recognise it, not to log in with. Never shown.
type Credential struct {
	User       string     `json:"User"`
	Mechanism  sasl.Scram `json:"Mechanism"`
	Salt       []byte     `json:"Salt"`
	StoredKey  []byte     `json:"StoredKey"`
	ServerKey  []byte     `json:"ServerKey"`
	Iterations int        `json:"Iterations"`

	Unknown Unknown `json:"-"`
}

// CredentialOf names a credential.
type CredentialOf struct {
	User      string     `json:"User"`
	Mechanism sasl.Scram `json:"Mechanism"`
}

// Bounds of what every node holds of users.
const (
	MaxCredentials = 50_000
	MaxUserBytes   = 1 << 10 // of a name
	maxSaltBytes   = 1 << 10
)

// AlterCredentials sets credentials, in place of those that there are, and deletes others; who is
// not there need not be deleted. Needs a cluster that is Extended.
type AlterCredentials struct {
	Set    []Credential   `json:"Set,omitempty"`
	Delete []CredentialOf `json:"Delete,omitempty"`
	// First has the command do nothing in a cluster that has users, or had: several nodes may bring
	// the first ones, and who deletes all does not want those back.
	First bool `json:"First,omitempty"`
	// Secret becomes Image.UserSecret if there is none: random, at least minSecretBytes long.
	Secret []byte `json:"Secret,omitempty"`
}

// minSecretBytes is how long a secret is at least that nobody can guess.
const minSecretBytes = 16

func (c *AlterCredentials) apply(i *Image, _ *Result) *protocol.Error {
	if err := i.RequireExtended("users"); err != nil {
		return err
	}
	if c.First && i.HadUsers() {
		return nil
	}
	if len(c.Set) > 0 && !i.HadUsers() {
		if len(c.Secret) < minSecretBytes {
			return protocol.Errorf(kerr.InvalidRequest, "the cluster's first users come without a secret")
		}
		i.UserSecret = c.Secret
	}
	next := maps.Clone(i.Credentials)
	if next == nil {
		next = make(map[CredentialOf]Credential)
	}
	for _, of := range c.Delete {
		delete(next, of)
	}
	for _, set := range c.Set {
		if err := set.Check(); err != nil {
			return err
		}
		next[CredentialOf{set.User, set.Mechanism}] = set
	}
	if len(next) > MaxCredentials {
		return protocol.Errorf(kerr.PolicyViolation, "The cluster would have %d credentials of users; %d are the most", len(next), MaxCredentials)
	}
	if len(next) == 0 {
		next = nil
	}
	i.Credentials = next
	return nil
}

// HadUsers reports whether the cluster has users, or had some.
func (i *Image) HadUsers() bool { return i.UserSecret != nil }

// Decoys makes credentials for users that there are not, which look as those of users do; nil if
// there never were any.
func (i *Image) Decoys() *sasl.Decoys {
	if !i.HadUsers() {
		return nil
	}
	return sasl.NewDecoys(i.UserSecret, func(yield func(string, sasl.Look) bool) {
		for of := range i.Credentials {
			c, _ := i.Credential(of.Mechanism, of.User)
			if !yield(of.User, sasl.LookOf(of.Mechanism, c)) {
				return
			}
		}
	})
}

// Check tells why nobody could log in by a credential; nil if somebody can.
func (c *Credential) Check() *protocol.Error {
	switch size := c.Mechanism.Size(); {
	case c.Mechanism != sasl.ScramSHA256 && c.Mechanism != sasl.ScramSHA512:
		return protocol.Errorf(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	case c.User == "" || len(c.User) > MaxUserBytes:
		return protocol.Errorf(kerr.UnacceptableCredential, "Username must not be empty, nor have more than %d bytes", MaxUserBytes)
	case c.Iterations < sasl.MinIterations:
		return protocol.Errorf(kerr.UnacceptableCredential, "Too few iterations")
	case c.Iterations > sasl.MaxIterations:
		return protocol.Errorf(kerr.UnacceptableCredential, "Too many iterations")
	case len(c.Salt) == 0 || len(c.Salt) > maxSaltBytes || len(c.StoredKey) != size || len(c.ServerKey) != size:
		return protocol.Errorf(kerr.UnacceptableCredential, "Salt or salted password have not the length that they should")
	}
	return nil
}

// Credential returns a user's credential for a mechanism; false if there is none.
func (i *Image) Credential(s sasl.Scram, user string) (sasl.Credential, bool) {
	c, ok := i.Credentials[CredentialOf{user, s}]
	return sasl.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}, ok
}

// credentials returns all of them in order.
func (i *Image) credentials() []Credential {
	return slices.SortedFunc(maps.Values(i.Credentials), func(a, b Credential) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	})
}
