package node

import (
	"crypto/rand"
	"fmt"
	"os"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// users are those of the cluster, as of the newest image.
type users struct {
	n      *Node
	decoys atomic.Pointer[decoys]
}

// decoys are those of some credentials.
type decoys struct {
	of map[metadata.CredentialOf]metadata.Credential
	*sasl.Decoys
}

// Credential implements authn.Users.
func (u *users) Credential(s sasl.Scram, user string) (sasl.Credential, bool) {
	return u.n.Image().Credential(s, user)
}

// Decoys implements authn.Users.
func (u *users) Decoys() *sasl.Decoys {
	image, made := u.n.Image(), u.decoys.Load()
	// an image shares the credentials with the one before unless it changed them
	if made == nil || reflect.ValueOf(made.of).Pointer() != reflect.ValueOf(image.Credentials).Pointer() {
		made = &decoys{image.Credentials, image.Decoys()}
		u.decoys.Store(made)
	}
	return made.Decoys
}

// Token implements authn.Users.
func (u *users) Token(id string) (metadata.Token, bool) {
	t, ok := u.n.Image().Tokens[id]
	return t, ok
}

// expireTokens has delegation tokens removed that have expired, from where the metadata are led.
func (n *Node) expireTokens() {
	n.here.Every(n.settings().Millis("delegation.token.expiry.check.interval.ms"), func(now time.Time) {
		if n.MetaLeader() != n.here.ID || !n.anyExpired(now.UnixMilli()) {
			return
		}
		ctx, cancel := n.here.Timeout(n.here.Context, nodectx.CommandTimeout)
		defer cancel()
		if _, err := n.Submit(ctx, metadata.Command{AlterTokens: &metadata.AlterTokens{Before: now.UnixMilli()}}); err != nil {
			n.here.Log.Warn("delegation tokens that have expired are still there: they count no more, and are removed next time", "error", err)
		}
	})
}

func (n *Node) anyExpired(now int64) bool {
	for _, t := range n.Image().Tokens {
		if !t.Live(now) {
			return true
		}
	}
	return false
}

// firstUsers gives a cluster that never had users those of sasl.scram.first.users.file, so that
// somebody can log in and make the others.
func (n *Node) firstUsers() {
	file := n.config.Settings["sasl.scram.first.users.file"]
	if file == "" {
		return
	}
	if !n.takesUsers() {
		return
	}
	for !n.here.Stopped() && !n.Image().HadUsers() {
		err := n.makeUsers(file)
		if err == nil {
			return
		}
		n.here.Log.Warn("the first users could not be made, trying again", "file", file, "error", err)
		n.here.Pause(nodectx.CommandTimeout)
	}
}

// takesUsers waits until the cluster is formed and at the level that has users; false if the node
// stops before.
func (n *Node) takesUsers() bool {
	await := func(ok func() bool) bool { return n.here.Until(n.here.Context, &n.here.Imaged, ok) == nil }
	if !await(func() bool { return n.Image().ClusterID != "" }) {
		return false
	}
	if why := n.Image().NotExtended("users"); why != nil {
		n.here.Log.Warn("the first users are made once the cluster can have users", "error", why)
	}
	return await(func() bool { return n.Image().Extended() })
}

// makeUsers reads users from a file and has the cluster take them.
func (n *Node) makeUsers(file string) error {
	text, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	all, err := authn.ReadUsers(text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}
	c := metadata.AlterCredentials{First: true, Secret: authn.NewSecret()}
	for _, u := range all {
		for _, by := range sasl.Scrams {
			one, err := newCredential(by, u)
			if err != nil {
				return err
			}
			c.Set = append(c.Set, one)
		}
	}
	ctx, cancel := n.here.Timeout(n.here.Context, nodectx.CommandTimeout)
	defer cancel()
	result, err := n.Submit(ctx, metadata.Command{AlterCredentials: &c})
	if err == nil && result.Err != nil {
		err = result.Err
	}
	if err == nil {
		n.here.Log.Info("the cluster has its first users: the file is not needed any more", "file", file, "users", len(all))
	}
	return err
}

func newCredential(by sasl.Scram, u authn.User) (metadata.Credential, error) {
	salt := make([]byte, 24)
	rand.Read(salt) // never fails
	salted, err := by.SaltPassword(u.Password, salt, sasl.MinIterations)
	if err != nil {
		return metadata.Credential{}, err
	}
	c := by.NewCredential(salted, salt, sasl.MinIterations)
	return metadata.Credential{User: u.Name, Mechanism: by, Salt: c.Salt, StoredKey: c.StoredKey, ServerKey: c.ServerKey, Iterations: c.Iterations}, nil
}
