package group

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// In an active group, exactly the offsets of unsubscribed topics expire (invariant 22).
func TestAgingOffsetsOfActiveGroup(t *testing.T) {
	const (
		dayMS  = 24 * 3600 * 1000
		topics = "\x00\x00\x00\x01\x00\x03new"
		null   = "\xff\xff\xff\xff"
	)
	retention := configdef.Broker("offsets.retention.minutes").DefaultValue().Int() * 60_000
	interval := configdef.Broker("offsets.retention.check.interval.ms").DefaultValue().Int()
	for name, c := range map[string]struct {
		subscription, committed string
		expires                 bool
	}{
		"version 0":                   {"\x00\x00" + topics + null, "old", true},
		"short version 1":             {"\x00\x01" + topics + null, "old", true},
		"short version 1, subscribed": {"\x00\x01" + topics + null, "new", false},
		"malformed":                   {"\x00\x01" + topics[:7], "old", false},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript()
			s.config.Offsets.RetentionMS = fixedMillis(retention)
			s.coordinator = New(s.config, s.newID)
			s.coordinator.Commit(s.now, newCommitRequest("", -1, c.committed, 0, 0), s.lookupTopic,
				func(kmsg.Response) {})
			s.joinWithSubscription([]byte(c.subscription))
			for age := int64(0); age < 90*dayMS; age += interval {
				s.coordinator.ApplyRetention(s.now + age)
				s.flushWrites()
				if got, want := s.coordinator.HasOffsets("g"), !c.expires || age <= retention; got != want {
					t.Fatalf("after %d ms: offset exists = %t, want %t", age, got, want)
				}
			}
		})
	}
}

// joinWithSubscription makes "g" a stable classic group with one member.
func (s *script) joinWithSubscription(subscription []byte) {
	join := &kmsg.JoinGroupRequest{
		Group: "g", ProtocolType: "consumer", SessionTimeoutMillis: 60_000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: subscription}},
	}
	var joined *kmsg.JoinGroupResponse
	s.coordinator.Classic.Join(s.now, member.Client{}, join, func(r kmsg.Response) {
		joined = r.(*kmsg.JoinGroupResponse)
	})
	s.flushWrites()
	sync := &kmsg.SyncGroupRequest{Group: "g", MemberID: joined.MemberID, Generation: joined.Generation}
	s.coordinator.Classic.Sync(s.now, sync, func(kmsg.Response) {})
	s.flushWrites()
}
