package metadata

import (
	"cmp"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sasl"
)

// Credential is a user's stored SCRAM verifier for one mechanism. It can verify a password but
// cannot be used to log in. It must never be displayed.
type Credential struct {
	User       string     `json:"User"`
	Mechanism  sasl.Scram `json:"Mechanism"`
	Salt       []byte     `json:"Salt"`
	StoredKey  []byte     `json:"StoredKey"`
	ServerKey  []byte     `json:"ServerKey"`
	Iterations int        `json:"Iterations"`
	// UserEpoch is assigned when the credential is applied. See Image.UserEpoch.
	UserEpoch uint64 `json:"UserEpoch,omitempty"`

	Unknown Unknown `json:"-"`
}

// CredentialKey identifies a credential.
type CredentialKey struct {
	User      string     `json:"User"`
	Mechanism sasl.Scram `json:"Mechanism"`
}

// Credential limits, which bound memory use on every node.
const (
	MaxCredentials = 50_000
	MaxUserBytes   = 1 << 10 // username length
	maxSaltBytes   = 1 << 10
)

// AlterCredentials upserts and deletes credentials. Deleting a missing credential is a no-op.
type AlterCredentials struct {
	Set    []Credential    `json:"Set,omitempty"`
	Delete []CredentialKey `json:"Delete,omitempty"`
	// Bootstrap makes the command a no-op if the cluster has ever had users. Several nodes may
	// propose the initial users, and deleted users must not reappear.
	Bootstrap bool `json:"Bootstrap,omitempty"`
	// Secret initializes Image.UserSecret if it is unset. It must be random and at least
	// minSecretBytes long.
	Secret []byte `json:"Secret,omitempty"`
}

// minSecretBytes is the minimum length of Image.UserSecret.
const minSecretBytes = 16

func (c *AlterCredentials) apply(i *Image, _ *Result) *protocol.Error {
	if c.Bootstrap && i.HadUsers() {
		return nil
	}

	if len(c.Set) > 0 && !i.HadUsers() {
		if len(c.Secret) < minSecretBytes {
			return protocol.Errorf(kerr.InvalidRequest, "creating the bootstrap users requires a cluster secret")
		}
		i.UserSecret = c.Secret
	}

	next := maps.Clone(i.Credentials)
	if next == nil {
		next = make(map[CredentialKey]Credential)
	}

	for _, key := range c.Delete {
		delete(next, key)
	}
	for _, set := range c.Set {
		if err := set.Check(); err != nil {
			return err
		}

		// An existing user retains its epoch. The lookup uses the credentials before this command,
		// so replacing all of a user's credentials at once also counts as a password change.
		set.UserEpoch = i.Index
		if epoch, exists := i.UserEpoch(set.User); exists {
			set.UserEpoch = epoch
		}
		next[CredentialKey{User: set.User, Mechanism: set.Mechanism}] = set
	}

	if len(next) > MaxCredentials {
		return protocol.Errorf(kerr.PolicyViolation, "The cluster would have %d user credentials; the maximum is %d",
			len(next), MaxCredentials)
	}

	if len(next) == 0 {
		next = nil
	}
	i.Credentials = next
	return nil
}

// HadUsers reports whether a user was ever created in the cluster.
func (i *Image) HadUsers() bool { return i.UserSecret != nil }

// Decoys returns a generator of realistic fake credentials for unknown users, which prevents user
// enumeration. It returns nil if the cluster never had users.
func (i *Image) Decoys() *sasl.Decoys {
	if !i.HadUsers() {
		return nil
	}

	return sasl.NewDecoys(i.UserSecret, func(yield func(sasl.CredentialParams) bool) {
		for key := range i.Credentials {
			c, _ := i.Credential(key.Mechanism, key.User)
			if !yield(sasl.ParamsOf(key.Mechanism, c)) {
				return
			}
		}
	})
}

// Check validates the mechanism, username, iteration count and key lengths.
func (c *Credential) Check() *protocol.Error {
	size := c.Mechanism.Size()
	validSalt := len(c.Salt) > 0 && len(c.Salt) <= maxSaltBytes
	validKeys := len(c.StoredKey) == size && len(c.ServerKey) == size

	switch {
	case c.Mechanism != sasl.ScramSHA256 && c.Mechanism != sasl.ScramSHA512:
		return protocol.Errorf(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism")
	case c.User == "" || len(c.User) > MaxUserBytes:
		return protocol.Errorf(kerr.UnacceptableCredential, "Username must not be empty, nor have more than %d bytes",
			MaxUserBytes)
	case c.Iterations < sasl.MinIterations:
		return protocol.Errorf(kerr.UnacceptableCredential, "Too few iterations")
	case c.Iterations > sasl.MaxIterations:
		return protocol.Errorf(kerr.UnacceptableCredential, "Too many iterations")
	case !validSalt || !validKeys:
		return protocol.Errorf(kerr.UnacceptableCredential, "Invalid salt or salted password length")
	}
	return nil
}

// Credential returns a user's credential for a mechanism and whether it exists.
func (i *Image) Credential(s sasl.Scram, user string) (sasl.Credential, bool) {
	c, ok := i.Credentials[CredentialKey{User: user, Mechanism: s}]
	return sasl.Credential{Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}, ok
}

// UserEpoch returns the log index at which a user was created, and whether the user has any
// credential. The epoch distinguishes a password change, which preserves it, from a deletion and
// re-creation, even on a node that received both in one snapshot.
func (i *Image) UserEpoch(user string) (uint64, bool) {
	for _, s := range sasl.ScramMechanisms {
		if c, ok := i.Credentials[CredentialKey{User: user, Mechanism: s}]; ok {
			return c.UserEpoch, true
		}
	}
	return 0, false
}

// sortedCredentials returns all credentials sorted by user and mechanism.
func (i *Image) sortedCredentials() []Credential {
	return slices.SortedFunc(maps.Values(i.Credentials), func(a, b Credential) int {
		return cmp.Or(cmp.Compare(a.User, b.User), cmp.Compare(a.Mechanism, b.Mechanism))
	})
}
