package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

func TestOffsetCommitVersionsWithMemberEpoch(t *testing.T) {
	for kind, join := range joinFuncs {
		t.Run(kind, func(t *testing.T) {
			s := newScript()
			join(s, "a", nil)
			s.expect(t, "commit id=a gen=1 version=8", "UNSUPPORTED_VERSION")
			s.expect(t, "commit id=a gen=1 version=9", "ok")
			s.expect(t, "txn-commit id=a gen=1 version=3", "ok")
			s.expect(t, "txn-commit id=a gen=2 version=5", "ILLEGAL_GENERATION")
			s.expect(t, "txn-commit id=a gen=2 version=6", "STALE_MEMBER_EPOCH")
		})
	}
}

func TestOffsetCommitByMemberOfEmptyGroupID(t *testing.T) {
	s := newScript()
	s.expect(t, "commit group= id=a gen=1 version=8", "ILLEGAL_GENERATION")
	s.expect(t, "commit group= id=a gen=1 version=9", "GROUP_ID_NOT_FOUND")
}

func TestCheckFetchRejectsEpochWithoutMemberID(t *testing.T) {
	for kind, join := range joinFuncs {
		s := newScript()
		join(s, "a", nil)
		for _, id := range []*string{nil, new(string)} {
			for epoch, want := range map[int32]*kerr.Error{-1: nil, 1: kerr.UnknownMemberID} {
				if got := s.coordinator.CheckFetch("g", id, epoch); got != want {
					t.Errorf("%s, epoch %d: got %v, want %v", kind, epoch, got, want)
				}
			}
		}
	}
}

func TestOffsetDeleteRejectsUnknownPartition(t *testing.T) {
	s := newScript()
	s.run(t, "commit at=1")
	for _, target := range []string{"topic=nowhere", "partition=2", "partition=-1"} {
		s.expect(t, "delete-offsets "+target, "UNKNOWN_TOPIC_OR_PARTITION")
	}
	s.expect(t, "delete-offsets partition=1", "ok")
}
