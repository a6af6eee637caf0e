package node

import (
	"crypto/rand"
	"fmt"
	"reflect"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/protocol/textfile"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// userStore looks up credentials and delegation tokens in the latest metadata image.
type userStore struct {
	n      *services
	decoys atomic.Pointer[cachedDecoys]
}

// cachedDecoys holds the decoy SCRAM credentials derived from one version of the credential map.
type cachedDecoys struct {
	credentials map[metadata.CredentialKey]metadata.Credential
	*sasl.Decoys
}

// Credential implements authn.Users.
func (u *userStore) Credential(s sasl.Scram, user string) (sasl.Credential, bool) {
	return u.n.Image().Credential(s, user)
}

// UserEpoch implements authn.Users.
func (u *userStore) UserEpoch(user string) (uint64, bool) { return u.n.Image().UserEpoch(user) }

// Decoys implements authn.Users.
func (u *userStore) Decoys() *sasl.Decoys {
	image := u.n.Image()
	cached := u.decoys.Load()

	// Successive images share the credential map until it changes, so comparing pointers is
	// sufficient.
	isCurrent := cached != nil &&
		reflect.ValueOf(cached.credentials).Pointer() == reflect.ValueOf(image.Credentials).Pointer()
	if !isCurrent {
		cached = &cachedDecoys{credentials: image.Credentials, Decoys: image.Decoys()}
		u.decoys.Store(cached)
	}
	return cached.Decoys
}

// Token implements authn.Users.
func (u *userStore) Token(id string) (metadata.Token, bool) {
	t, ok := u.n.Image().Tokens[id]
	return t, ok
}

// ClusterTime implements handler.Cluster.
func (svc *services) ClusterTime() time.Time { return svc.clock.Now() }

// expireTokens periodically deletes the delegation tokens that have expired by cluster time, while
// this node is the metadata leader. It needs no metadata barrier, because the deletion is itself a
// metadata command (ADR 13).
func (svc *services) expireTokens() {
	svc.nodeCtx.Every(svc.nodeCtx.Settings().Millis("delegation.token.expiry.check.interval.ms"), func(time.Time) {
		if svc.MetaLeader() != svc.nodeCtx.ID || len(svc.Image().Tokens) == 0 {
			return
		}

		now := svc.clock.Measure()
		if !now.OK || !svc.hasExpiredTokens(now.MS) {
			return
		}

		ctx, cancel := svc.nodeCtx.Timeout(svc.nodeCtx.Context, nodectx.CommandTimeout)
		defer cancel()
		command := metadata.Command{AlterTokens: &metadata.AlterTokens{Before: now.MS}}
		if _, err := svc.Submit(ctx, command); err != nil {
			svc.nodeCtx.Log.Warn(
				"failed to delete expired delegation tokens; they remain invalid and deletion will be retried",
				"error", err)
		}
	})
}

func (svc *services) hasExpiredTokens(now int64) bool {
	for _, t := range svc.Image().Tokens {
		if !t.IsValidAt(now) {
			return true
		}
	}
	return false
}

// bootstrapUsers creates the users in sasl.scram.bootstrap.users.file if the cluster has never had
// users, so that an administrator can log in.
func (svc *services) bootstrapUsers() {
	file := svc.config.Settings["sasl.scram.bootstrap.users.file"]
	if file == "" {
		return
	}

	formed := func() bool { return svc.Image().ClusterID != "" }
	if svc.nodeCtx.WaitUntil(svc.nodeCtx.Context, &svc.nodeCtx.ImageChanged, formed) != nil {
		return
	}

	for !svc.nodeCtx.Stopped() && !svc.Image().HadUsers() {
		err := svc.createUsersFromFile(file)
		if err == nil {
			return
		}

		svc.nodeCtx.Log.Warn("failed to create initial users; retrying", "file", file, "error", err)
		svc.nodeCtx.Sleep(nodectx.CommandTimeout)
	}
}

// createUsersFromFile submits SCRAM credentials for the users in file to the metadata Raft group.
func (svc *services) createUsersFromFile(file string) error {
	text, err := textfile.ReadFile(file)
	if err != nil {
		return err
	}
	users, err := authn.ReadUsers(text)
	if err != nil {
		return fmt.Errorf("%s: %w", file, err)
	}

	alter := metadata.AlterCredentials{Bootstrap: true, Secret: authn.NewSecret()}
	for _, u := range users {
		for _, mechanism := range sasl.ScramMechanisms {
			credential, err := newCredential(mechanism, u)
			if err != nil {
				return err
			}
			alter.Set = append(alter.Set, credential)
		}
	}

	ctx, cancel := svc.nodeCtx.Timeout(svc.nodeCtx.Context, nodectx.CommandTimeout)
	defer cancel()
	err = svc.meta.Commit(ctx, metadata.Command{AlterCredentials: &alter})
	if err == nil {
		svc.nodeCtx.Log.Info("created initial users; the users file is no longer needed",
			"file", file, "users", len(users))
	}
	return err
}

func newCredential(mechanism sasl.Scram, u authn.User) (metadata.Credential, error) {
	salt := make([]byte, 24)
	rand.Read(salt) // never fails
	salted, err := mechanism.SaltPassword(u.Password, salt, sasl.MinIterations)
	if err != nil {
		return metadata.Credential{}, err
	}

	c := mechanism.NewCredential(salted, salt, sasl.MinIterations)
	return metadata.Credential{
		User:       u.Name,
		Mechanism:  mechanism,
		Salt:       c.Salt,
		StoredKey:  c.StoredKey,
		ServerKey:  c.ServerKey,
		Iterations: c.Iterations,
	}, nil
}
