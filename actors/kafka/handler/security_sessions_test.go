package handler

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

func TestFetchSessionBelongsToPrincipal(t *testing.T) {
	c := newMultiUserCluster(t)
	c.denied = func(authz.Client, authz.Operation, authz.Resource) bool { return false }
	fetch := func(user string, id, epoch int32) *kmsg.FetchResponse {
		r := newSessionFetchRequest("t", 0, 1)
		r.Version, r.SessionID, r.SessionEpoch = 12, id, epoch
		return c.sendAs(userAt(user, "10.0.0.1"), r).(*kmsg.FetchResponse)
	}
	id := fetch("alice", 0, 0).SessionID
	if err := kerr.ErrorForCode(fetch("mallory", id, 1).ErrorCode); err != kerr.FetchSessionIDNotFound {
		t.Errorf("resume by another principal: got %v, want FETCH_SESSION_ID_NOT_FOUND", err)
	}
	fetch("mallory", id, -1) // attempts to close the session
	if err := kerr.ErrorForCode(fetch("alice", id, 1).ErrorCode); err != nil {
		t.Errorf("resume by the creator: %v", err)
	}
}

func TestShareSessionBelongsToPrincipal(t *testing.T) {
	c := newMultiUserCluster(t)
	c.denied = func(authz.Client, authz.Operation, authz.Resource) bool { return false }
	for i, step := range []struct {
		user  string
		epoch int32
		want  error
	}{
		{"alice", 0, nil}, {"alice", 1, nil}, {"mallory", 2, kerr.ShareSessionNotFound},
		{"mallory", 0, nil}, {"mallory", finalShareEpoch, nil}, {"alice", 2, nil},
	} {
		r := &kmsg.ShareFetchRequest{Version: 1, GroupID: new("g"), MemberID: new("m"), ShareSessionEpoch: step.epoch}
		got := c.sendAs(userAt(step.user, "10.0.0.1"), r).(*kmsg.ShareFetchResponse)
		if err := kerr.ErrorForCode(got.ErrorCode); err != step.want {
			t.Errorf("step %d: got %v, want %v", i, err, step.want)
		}
	}
}
