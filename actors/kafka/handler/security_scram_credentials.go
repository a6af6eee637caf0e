package handler

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/sasl"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// describeUserSCRAMCredentials returns each user's SCRAM mechanisms and iteration counts, but no
// secrets (KIP-554).
func describeUserSCRAMCredentials(c *Call) {
	request := c.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	r := request.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := c.AuthorizeCluster(authz.Describe); err != nil {
		r.ErrorCode = err.Kafka.Code
		r.ErrorMessage = protocol.Detail(err)
		c.Respond(r)
		return
	}

	image := c.Cluster.Image()
	nameOf := func(u kmsg.DescribeUserSCRAMCredentialsRequestUser) string { return u.Name }
	counts := countByKey(request.Users, nameOf)

	for _, u := range distinct(request.Users, nameOf) {
		user := u.Name
		out := describeUser(image, user)
		if counts[user] > 1 {
			out = kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
			out.User = user
			out.ErrorCode = kerr.DuplicateResource.Code
			out.ErrorMessage = kmsg.StringPtr(
				fmt.Sprintf("Cannot describe SCRAM credentials for the same user twice in a single request: %s", user))
		}
		r.Results = append(r.Results, out)
	}

	if len(request.Users) == 0 {
		all := make(map[string]bool)
		for key := range image.Credentials {
			all[key.User] = true
		}
		for _, user := range slices.Sorted(maps.Keys(all)) {
			r.Results = append(r.Results, describeUser(image, user))
		}
	}

	c.Respond(r)
}

func describeUser(image *metadata.Image, user string) kmsg.DescribeUserSCRAMCredentialsResponseResult {
	out := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
	out.User = user
	for _, s := range sasl.ScramMechanisms {
		if credential, ok := image.Credential(s, user); ok {
			info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			info.Mechanism = int8(s)
			info.Iterations = int32(credential.Iterations)
			out.CredentialInfos = append(out.CredentialInfos, info)
		}
	}

	if len(out.CredentialInfos) == 0 {
		out.ErrorCode = kerr.ResourceNotFound.Code
		out.ErrorMessage = kmsg.StringPtr("Attempt to describe a user credential that does not exist: " + user)
	}
	return out
}

// alterUserSCRAMCredentials sets and deletes SCRAM credentials (KIP-554). Clients send salted
// passwords, so the broker never receives the plaintext.
func alterUserSCRAMCredentials(c *Call) {
	request := c.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	rejected := c.AuthorizeCluster(authz.Alter)
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(alterTimeoutMS)
		defer cancel()

		// Another node may just have created the user, which affects deletions and tokens.
		if rejected == nil && (len(request.Deletions) > 0 || len(c.Cluster.Image().Tokens) > 0) {
			rejected = syncMetadata(ctx, c.Cluster)
		}

		changes := credentialChanges{
			image:  c.Cluster.Image(),
			errors: make(map[string]*protocol.Error),
			seen:   make(map[metadata.CredentialKey]bool),
		}
		changes.parseRequest(request)

		if rejected != nil {
			clear(changes.errors) // Per-user errors would reveal which users exist.
			changes.rejectAll(rejected)
		} else if command := changes.buildCommand(); len(command.Set)+len(command.Delete) > 0 {
			if err := c.commitCredentials(ctx, command); err != nil {
				changes.rejectAll(protocol.Errorf(kerr.TypedErrorForCode(protocol.Code(err)), "%v", err))
			}
		}

		c.Respond(changes.buildResponse(request))
	})
}

// commitCredentials commits command, and deletes the delegation tokens of the users that it
// deletes or whose names it reuses.
//
// The tokens go first, because a client cannot repeat the deletion of a user that no longer exists.
// The second pass finds the tokens that the users created in the meantime.
func (c *Call) commitCredentials(ctx context.Context, command *metadata.AlterCredentials) error {
	deleteTokens := func(ids []string) error {
		if len(ids) == 0 {
			return nil
		}
		return submitCommand(ctx, c.Cluster, metadata.Command{AlterTokens: &metadata.AlterTokens{Delete: ids}})
	}

	ended := slices.Concat(tokensOfDeletedUsers(c.Cluster.Image(), command), c.tokensOfReusedNames(command))
	if err := deleteTokens(ended); err != nil {
		return err
	}
	if err := submitCommand(ctx, c.Cluster, metadata.Command{AlterCredentials: command}); err != nil {
		return err
	}
	return deleteTokens(tokensOfDeletedUsers(c.Cluster.Image(), command))
}

// tokensOfReusedNames returns the sorted IDs of the tokens of removed PLAIN users whose names
// command gives to new SCRAM users. A PLAIN user that still exists is moving to SCRAM, and retains
// its tokens.
func (c *Call) tokensOfReusedNames(command *metadata.AlterCredentials) (ids []string) {
	image := c.Cluster.Image()
	newUsers := make(map[string]bool)
	for _, credential := range command.Set {
		if _, exists := image.UserEpoch(credential.User); !exists {
			newUsers[credential.User] = true
		}
	}
	if len(newUsers) == 0 || len(image.Tokens) == 0 {
		return nil
	}

	security := c.Cluster.ListenerSecurity()
	security.ReloadUsers()
	for id, t := range image.Tokens {
		isReused := func(user string) bool { return newUsers[user] && !security.HasPlainUser(&t, user) }
		if slices.ContainsFunc(t.PlainUsers, isReused) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// tokensOfDeletedUsers returns the sorted IDs of the tokens whose owner or requester loses its last
// credential through command. A requester also knows the token's secret.
func tokensOfDeletedUsers(image *metadata.Image, command *metadata.AlterCredentials) (ids []string) {
	principal := func(user string) string { return authz.Principal{Type: authz.Anonymous.Type, Name: user}.String() }

	deletedKeys := make(map[metadata.CredentialKey]bool)
	deletedUsers := make(map[string]bool)
	for _, key := range command.Delete {
		deletedKeys[key] = true
		retains := func(s sasl.Scram) bool {
			_, exists := image.Credential(s, key.User)
			return exists && !deletedKeys[metadata.CredentialKey{User: key.User, Mechanism: s}]
		}
		deletedUsers[principal(key.User)] = !slices.ContainsFunc(sasl.ScramMechanisms[:], retains)
	}
	for _, credential := range command.Set {
		delete(deletedUsers, principal(credential.User))
	}

	for id, t := range image.Tokens {
		if deletedUsers[t.Owner] || deletedUsers[t.Requester] {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// credentialChanges is a parsed AlterUserSCRAMCredentials request. Each user's changes are applied
// atomically.
type credentialChanges struct {
	image  *metadata.Image
	set    []metadata.Credential
	remove []metadata.CredentialKey
	users  []string // in the order of the request, with repetitions
	seen   map[metadata.CredentialKey]bool
	errors map[string]*protocol.Error // first error for each user
}

// parseRequest validates and records each deletion and upsertion.
func (cc *credentialChanges) parseRequest(request *kmsg.AlterUserSCRAMCredentialsRequest) {
	for _, d := range request.Deletions {
		key := metadata.CredentialKey{User: d.Name, Mechanism: sasl.Scram(d.Mechanism)}
		cc.trackCredential(key)
		if _, ok := cc.image.Credential(key.Mechanism, key.User); !ok {
			cc.rejectUser(key.User,
				protocol.Errorf(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist"))
		}
		cc.remove = append(cc.remove, key)
	}

	for _, u := range request.Upsertions {
		mechanism := sasl.Scram(u.Mechanism)
		cc.trackCredential(metadata.CredentialKey{User: u.Name, Mechanism: mechanism})
		derived := mechanism.NewCredential(u.SaltedPassword, u.Salt, int(u.Iterations))
		credential := metadata.Credential{
			User:       u.Name,
			Mechanism:  mechanism,
			Salt:       derived.Salt,
			StoredKey:  derived.StoredKey,
			ServerKey:  derived.ServerKey,
			Iterations: derived.Iterations,
		}

		if err := credential.Check(); err != nil {
			cc.rejectUser(u.Name, err)
		} else if len(u.SaltedPassword) != mechanism.Size() {
			cc.rejectUser(u.Name, protocol.Errorf(kerr.UnacceptableCredential,
				"The salted password has %d bytes, but %s requires %d",
				len(u.SaltedPassword), mechanism, mechanism.Size()))
		}
		cc.set = append(cc.set, credential)
	}
}

// trackCredential records the credential's user, and rejects that user if the key is invalid or the request
// alters the credential twice.
func (cc *credentialChanges) trackCredential(key metadata.CredentialKey) {
	cc.users = append(cc.users, key.User)

	switch {
	case key.User == "":
		cc.rejectUser(key.User, protocol.Errorf(kerr.UnacceptableCredential, "Username must not be empty"))
	case key.Mechanism != sasl.ScramSHA256 && key.Mechanism != sasl.ScramSHA512:
		cc.rejectUser(key.User, protocol.Errorf(kerr.UnsupportedSaslMechanism, "Unknown SCRAM mechanism"))
	case cc.seen[key]:
		cc.rejectUser(key.User,
			protocol.Errorf(kerr.DuplicateResource, "A user credential cannot be altered twice in the same request"))
	}
	cc.seen[key] = true
}

func (cc *credentialChanges) rejectUser(user string, err *protocol.Error) {
	if cc.errors[user] == nil {
		cc.errors[user] = err
	}
}

func (cc *credentialChanges) rejectAll(err *protocol.Error) {
	for _, user := range cc.users {
		cc.rejectUser(user, err)
	}
}

// buildCommand returns the metadata command for all users that have no error.
func (cc *credentialChanges) buildCommand() *metadata.AlterCredentials {
	return &metadata.AlterCredentials{
		Secret: authn.NewSecret(),
		Set:    slices.DeleteFunc(cc.set, func(c metadata.Credential) bool { return cc.errors[c.User] != nil }),
		Delete: slices.DeleteFunc(cc.remove, func(c metadata.CredentialKey) bool { return cc.errors[c.User] != nil }),
	}
}

func (cc *credentialChanges) buildResponse(request *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	r := request.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	for _, user := range distinct(cc.users, func(user string) string { return user }) {
		out := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		out.User = user
		if err := cc.errors[user]; err != nil {
			out.ErrorCode = err.Kafka.Code
			out.ErrorMessage = protocol.Detail(err)
		}
		r.Results = append(r.Results, out)
	}
	return r
}
