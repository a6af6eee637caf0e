package offsite

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var (
	authorizer    = troupetest.Setting("authorizer.class.name", configdef.StandardAuthorizer)
	superUser     = troupetest.Setting("super.users", "User:ANONYMOUS")
	allowEveryone = troupetest.Setting("allow.everyone.if.no.acl.found", "true")
)

func (s *mirrorSite) allowRead(topic string) {
	s.t.Helper()
	s.allow("User:alice", topic)
}

// allow lets a principal read a topic.
func (s *mirrorSite) allow(principal, topic string) {
	s.t.Helper()
	s.check(errOf(s.admin.CreateACLs(s.ctx, kadm.NewACLs().Topics(topic).Allow(principal).
		Operations(kadm.OpRead).ResourcePatternType(kadm.ACLPatternLiteral))))
}

// awaitACLProblem waits until the status explains why copying waits, and checks that topic t was
// not created.
func (s *mirrorSite) awaitACLProblem(cause string) {
	s.t.Helper()
	s.awaitStatus("the ACL problem is reported", func(status mirror.Status) bool {
		return strings.Contains(fmt.Sprint(status.Sync.Problems), "copying waits for the source's ACLs: "+cause)
	})
	if s.topic("t") != nil {
		s.t.Fatal("the topic was created before its ACLs")
	}
}

func TestMirrorWildcardACLDelaysCopyWithoutLockingOutLocalClients(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, authorizer, superUser, troupetest.Topic("t", 1))
	b := startMirrorSite(t, authorizer, allowEveryone)
	b.CreateTopic("local", 1)
	a.allowRead("*")
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true})
	b.awaitACLProblem(`the ACL of "User:alice" on "*" could lock out`)
	b.produce(b.Client(), "local", "x")
	b.allowRead("*") // the documented remedy
	b.awaitCopy(a)
}

func TestMirrorFrozenTopicIsNotCopiedWithoutACL(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, authorizer, superUser, troupetest.Topic("t", 1))
	b := startMirrorSite(t, authorizer, allowEveryone)
	a.check(errOf(a.admin.CreateACLs(a.ctx, kadm.NewACLs().Topics("t").Deny("User:*").
		Operations(kadm.OpWrite).ResourcePatternType(kadm.ACLPatternLiteral))))
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true})
	b.awaitACLProblem(`topic "t" would be public`)
	b.allowRead("t") // the documented remedy
	b.awaitCopy(a)
}

// A super user can read a topic without ACLs although the source denies it to all other users.
func TestMirrorTopicWithoutACLsIsCopiedOnlyIfPublic(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, authorizer, superUser, troupetest.Topic("t", 1))
	b := startMirrorSite(t, authorizer, allowEveryone)
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true})
	b.awaitACLProblem(`topic "t" has no ACLs and would be public`)

	public := startMirrorSite(t, authorizer, allowEveryone, troupetest.Topic("t", 1), troupetest.Topic("u", 1))
	b.t.Cleanup(b.Close)                // The source's leak check would otherwise see this cluster's fetches.
	public.allow("User:ANONYMOUS", "u") // denies the other operations
	b.check(b.mirrors().Delete(b.ctx, mirrorName))
	b.mirrorFrom(public, metadata.MirrorOptions{ACLs: true, ExcludeTopics: "u"})
	b.eventually("the public topic is copied", func() error { return expect(b.topic("t") != nil, true) })
}

func TestMirrorACLsWithoutAuthorizerDelayCopy(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, authorizer, superUser, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.allowRead("t")
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true})
	b.awaitACLProblem("this cluster cannot enforce them")
}

func TestMirrorLaterACLPrecedesItsRecords(t *testing.T) {
	t.Parallel()
	a := startMirrorSite(t, authorizer, superUser, troupetest.Topic("t", 1))
	b := startMirrorSite(t, authorizer, superUser, allowEveryone, troupetest.Nodes(3))
	b.allow("User:bob", "t") // The source's super user cannot show that the topic is public.
	b.mirrorFrom(a, metadata.MirrorOptions{ACLs: true, SyncIntervalMS: time.Hour.Milliseconds()})
	b.awaitCopy(a)
	a.allowRead("t")
	a.produce(a.Client(), "t", "protected")
	b.awaitValues("t", "protected")
	for id := 1; id <= 3; id++ {
		b.check(expect(len(hooks.Node(b.Broker(id)).Image().ACLs.All()), 2))
	}

	a.intercept(kmsg.DescribeACLs, func(r kmsg.Response) {
		r.(*kmsg.DescribeACLsResponse).ErrorCode = kerr.ClusterAuthorizationFailed.Code
	})
	a.produce(a.Client(), "t", "withheld")
	b.awaitStopped("copying waits for the source's ACLs: the source denied access")
	b.check(expect(b.promote(mirror.PromoteOptions{Force: true}).Lag, 1))
	b.awaitValues("t", "protected")
}

// The promoted mirror had no ACLs to copy, so its options imply no choice for the primary's ACLs.
func TestMirrorFailbackFromPrimaryWithACLsRequiresChoice(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t, authorizer, superUser)
	f := a.failback(b, b.failOver(a), t.TempDir())
	b.allowRead("t")

	if _, err := f.Run(a.ctx); err == nil || !strings.Contains(err.Error(), "specify --acls") {
		t.Fatalf("got %v, want an error that requires a choice", err)
	}
	f.ACLs = new(false)
	a.check(errOf(f.Run(a.ctx)))
}
