package handler

import (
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

// describeUserSCRAMCredentials tells by which mechanisms users can log in, and nothing of their
// passwords (KIP-554).
func describeUserSCRAMCredentials(c *Call) {
	request := c.Body.(*kmsg.DescribeUserSCRAMCredentialsRequest)
	r := request.ResponseKind().(*kmsg.DescribeUserSCRAMCredentialsResponse)
	if err := c.AuthorizeCluster(authz.Describe); err != nil {
		r.ErrorCode, r.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		c.Respond(r)
		return
	}
	image, named := c.Cluster.Image(), make(map[string]int)
	for _, u := range request.Users {
		named[u.Name]++
	}
	for _, u := range distinct(request.Users, func(u kmsg.DescribeUserSCRAMCredentialsRequestUser) string { return u.Name }) {
		user := u.Name
		out := describeUser(image, user)
		if named[user] > 1 {
			out = kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
			out.User, out.ErrorCode = user, kerr.DuplicateResource.Code
			out.ErrorMessage = kmsg.StringPtr(fmt.Sprintf("Cannot describe SCRAM credentials for the same user twice in a single request: %s", user))
		}
		r.Results = append(r.Results, out)
	}
	if len(request.Users) == 0 {
		all := make(map[string]bool)
		for of := range image.Credentials {
			all[of.User] = true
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
			info.Mechanism, info.Iterations = int8(s), int32(credential.Iterations)
			out.CredentialInfos = append(out.CredentialInfos, info)
		}
	}
	if len(out.CredentialInfos) == 0 {
		out.ErrorCode = kerr.ResourceNotFound.Code
		out.ErrorMessage = kmsg.StringPtr("Attempt to describe a user credential that does not exist: " + user)
	}
	return out
}

// alterUserSCRAMCredentials sets and deletes credentials of users (KIP-554). What clients send is
// made of the password by them: the password itself is never here.
func alterUserSCRAMCredentials(c *Call) {
	request := c.Body.(*kmsg.AlterUserSCRAMCredentialsRequest)
	rejected := c.AuthorizeCluster(authz.Alter)
	if rejected == nil {
		rejected = c.Cluster.Image().RequireExtended("users")
	}
	c.Go(func() {
		ctx, cancel := c.contextWithTimeout(alterTimeoutMS)
		defer cancel()
		if rejected == nil && len(request.Deletions) > 0 { // of what may just have been set elsewhere
			rejected = syncMetadata(ctx, c.Cluster)
		}
		a := alteration{image: c.Cluster.Image(), refused: make(map[string]*protocol.Error), met: make(map[string]bool), seen: make(map[metadata.CredentialKey]bool)}
		a.read(request)
		if rejected != nil {
			clear(a.refused) // they would tell which users there are
			a.refuseAll(rejected)
		} else if command := a.command(); len(command.Set)+len(command.Delete) > 0 {
			if err := submitCommand(ctx, c.Cluster, metadata.Command{AlterCredentials: command}); err != nil {
				a.refuseAll(protocol.Errorf(kerr.TypedErrorForCode(protocol.Code(err)), "%v", err))
			}
		}
		c.Respond(a.answer(request))
	})
}

// alteration is a request to alter credentials: of each user everything is done, or nothing.
type alteration struct {
	image   *metadata.Image
	set     []metadata.Credential
	remove  []metadata.CredentialKey
	users   []string        // in the order of the request
	met     map[string]bool // whether a user is among them
	seen    map[metadata.CredentialKey]bool
	refused map[string]*protocol.Error // by user
}

// read looks at each change alone.
func (a *alteration) read(request *kmsg.AlterUserSCRAMCredentialsRequest) {
	for _, d := range request.Deletions {
		of := metadata.CredentialKey{User: d.Name, Mechanism: sasl.Scram(d.Mechanism)}
		a.meet(of)
		if _, ok := a.image.Credential(of.Mechanism, of.User); !ok {
			a.refuse(of.User, protocol.Errorf(kerr.ResourceNotFound, "Attempt to delete a user credential that does not exist"))
		}
		a.remove = append(a.remove, of)
	}
	for _, u := range request.Upsertions {
		by := sasl.Scram(u.Mechanism)
		a.meet(metadata.CredentialKey{User: u.Name, Mechanism: by})
		made := by.NewCredential(u.SaltedPassword, u.Salt, int(u.Iterations))
		one := metadata.Credential{User: u.Name, Mechanism: by, Salt: made.Salt, StoredKey: made.StoredKey, ServerKey: made.ServerKey, Iterations: made.Iterations}
		if err := one.Check(); err != nil {
			a.refuse(u.Name, err)
		} else if len(u.SaltedPassword) != by.Size() {
			a.refuse(u.Name, protocol.Errorf(kerr.UnacceptableCredential, "The salted password has %d bytes, and %s makes %d", len(u.SaltedPassword), by, by.Size()))
		}
		a.set = append(a.set, one)
	}
}

// meet notes a user, and refuses one of whom the same credential is altered twice.
func (a *alteration) meet(of metadata.CredentialKey) {
	if !a.met[of.User] {
		a.met[of.User], a.users = true, append(a.users, of.User)
	}
	if a.seen[of] {
		a.refuse(of.User, protocol.Errorf(kerr.DuplicateResource, "A user credential cannot be altered twice in the same request"))
	}
	a.seen[of] = true
}

func (a *alteration) refuse(user string, err *protocol.Error) {
	if a.refused[user] == nil {
		a.refused[user] = err
	}
}

func (a *alteration) refuseAll(err *protocol.Error) {
	for _, user := range a.users {
		a.refuse(user, err)
	}
}

// command is what is to be done of the request.
func (a *alteration) command() *metadata.AlterCredentials {
	return &metadata.AlterCredentials{
		Secret: authn.NewSecret(),
		Set:    slices.DeleteFunc(a.set, func(c metadata.Credential) bool { return a.refused[c.User] != nil }),
		Delete: slices.DeleteFunc(a.remove, func(c metadata.CredentialKey) bool { return a.refused[c.User] != nil }),
	}
}

func (a *alteration) answer(request *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	r := request.ResponseKind().(*kmsg.AlterUserSCRAMCredentialsResponse)
	for _, user := range a.users {
		out := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		out.User = user
		if err := a.refused[user]; err != nil {
			out.ErrorCode, out.ErrorMessage = err.Kafka.Code, protocol.Detail(err)
		}
		r.Results = append(r.Results, out)
	}
	return r
}
