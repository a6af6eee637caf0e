package mirror

import (
	"slices"
	"testing"

	"github.com/google/uuid"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestPlanReleaseSkipsUnavailableTopics(t *testing.T) {
	s := Status{
		Summary: Summary{State: metadata.MirrorPromoting},
		Topics: []TopicStatus{
			{Name: "ready", ID: uuid.UUID{1}, State: TopicPromoting},
			{Name: "offline", ID: uuid.UUID{2}, State: TopicPromoting},
			{Name: "released", ID: uuid.UUID{3}, State: TopicPromoted},
		},
		Partitions: []PartitionStatus{
			{Topic: "offline", State: Unavailable}, {Topic: "offline", Partition: 1, State: Promoted},
			{Topic: "ready", State: Promoted}, {Topic: "released", State: Unavailable},
		},
	}
	if c, needed := s.planRelease(); !needed || c.State != "" || !slices.Equal(c.Release, []metadata.TopicID{{1}}) {
		t.Errorf("got %+v, %t; want only the ready topic", c, needed)
	}
	s.Partitions[0].State = Promoted
	if c, _ := s.planRelease(); c.State != metadata.MirrorPromoted {
		t.Errorf("got %+v, want a completed promotion", c)
	}
	s.State = metadata.MirrorRunning
	if c, _ := s.planRelease(); c.State != "" || len(c.Release) != 2 {
		t.Errorf("got %+v, want two released topics and a running mirror", c)
	}
}

func TestCopiedACLsOmitGrantsOfMirrorUser(t *testing.T) {
	read := func(principal, topic string) metadata.ACL {
		return metadata.ACL{
			Kind: int8(authz.Topic), Name: topic, Principal: principal, Operation: int8(authz.Read),
			Permission: authz.Allow,
		}
	}
	all := []metadata.ACL{read("User:mirror", "*"), read("User:mirror", "t"), read("User:app", "*")}
	if got := CopiedACLs(all, []string{"t"}, "User:mirror"); !slices.Equal(got, all[1:]) {
		t.Errorf("got %+v, want all ACLs except the first", got)
	}
}
