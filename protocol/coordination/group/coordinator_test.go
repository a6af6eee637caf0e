package group

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
)

// classicGroupRecord returns a group metadata record with one member, or no members if member is
// empty.
func classicGroupRecord(group string, generation int32, member string) coordination.Record {
	key, v := kmsg.NewGroupMetadataKey(), kmsg.NewGroupMetadataValue()
	key.Version, key.Group = 2, group
	v.Version, v.ProtocolType, v.Generation = 3, "consumer", generation
	if member != "" {
		protocol, m := "range", kmsg.NewGroupMetadataValueMember()
		m.MemberID, m.Subscription, m.Assignment, m.SessionTimeoutMillis =
			member, []byte("topics"), []byte("assigned"), 10_000
		v.Protocol, v.Leader, v.Members = &protocol, &member, append(v.Members, m)
	}
	return coordination.Record{Key: key.AppendTo(nil), Value: v.AppendTo(nil)}
}

// offsetRecord returns an offset commit record for partition t/0.
func offsetRecord(group string, offset int64) coordination.Record {
	key, v := kmsg.NewOffsetCommitKey(), kmsg.NewOffsetCommitValue()
	key.Version, key.Group, key.Topic = 1, group, "t"
	v.Version, v.Offset = 4, offset
	return coordination.Record{Key: key.AppendTo(nil), Value: v.AppendTo(nil)}
}

// mustReplay replays r and fails the test on error.
func (s *script) mustReplay(t *testing.T, r coordination.Record) {
	t.Helper()
	if err := s.coordinator.Replay(coordination.NoProducer, r); err != nil {
		t.Fatal(err)
	}
}

func TestFetchAllOmitsDeletedTopics(t *testing.T) {
	s := newScript()
	for _, topic := range []string{"u", "t", "gone", "old"} {
		s.partitionCounts[topic] = 2
		for p := range int32(2) {
			s.coordinator.Commit(s.now, newCommitRequest("", -1, topic, p, int64(p)), s.lookupTopic,
				func(kmsg.Response) {})
		}
	}
	s.partitionCounts["gone"] = 0
	s.topics["old"]++
	var got []string
	for _, f := range s.coordinator.FetchAll("g", s.lookupTopic) {
		got = append(got, f.Topic)
	}
	if len(got) != 4 || got[0] != "t" || got[3] != "u" {
		t.Errorf("got offsets of %v, want two of t and two of u", got)
	}
	if all := s.coordinator.FetchAll("none", s.lookupTopic); len(all) != 0 {
		t.Errorf("got offsets %v for an unknown group, want none", all)
	}
}

// KIP-447: a transactional consumer that was replaced must not read offsets, or it would process
// records twice.
func TestCheckFetchFencesMembers(t *testing.T) {
	s := newScript()
	s.mustReplay(t, classicGroupRecord("g", 3, "m"))
	one, other := "m", "other"
	for _, test := range []struct {
		group    string
		memberID *string
		epoch    int32
		want     *kerr.Error
	}{
		{"g", nil, -1, nil}, {"g", &one, -1, nil}, {"g", &one, 3, nil}, {"g", &one, 2, kerr.IllegalGeneration},
		{"g", &other, 3, kerr.UnknownMemberID}, {"none", &one, 3, nil},
	} {
		if got := s.coordinator.CheckFetch(test.group, test.memberID, test.epoch); got != test.want {
			t.Errorf("%+v: %v", test, got)
		}
	}
}

func TestListFilters(t *testing.T) {
	s := newScript()
	s.mustReplay(t, classicGroupRecord("idle", 1, ""))
	s.mustReplay(t, classicGroupRecord("busy", 1, "m"))
	for _, test := range []struct {
		states, types []string
		want          int
	}{
		{nil, nil, 2}, {[]string{"stable"}, nil, 1}, {[]string{"Stable", "EMPTY"}, nil, 2}, {[]string{"Dead"}, nil, 0},
		{nil, []string{"Classic"}, 2}, {nil, []string{"consumer"}, 0},
	} {
		if got := s.coordinator.List(offsets.NewNameFilter(test.states),
			offsets.NewNameFilter(test.types)); len(got) != test.want {
			t.Errorf("states %v, types %v: got %d groups, want %d", test.states, test.types, len(got), test.want)
		}
	}
}

// Replay skips unknown record types and returns an error for corrupt records.
func TestReplayReportsCorruption(t *testing.T) {
	s := newScript()
	for _, key := range [][]byte{{0, 98, 1, 2, 3}, {0, 99}} {
		if err := s.coordinator.Replay(coordination.NoProducer,
			coordination.Record{Key: key, Value: []byte("x")}); err != nil {
			t.Errorf("% x: %v", key, err)
		}
	}
	good, offset := classicGroupRecord("g", 1, "m"), offsetRecord("g", 1)
	key := good.Key
	for name, r := range map[string]coordination.Record{
		"no key":                 {Key: nil, Value: nil},
		"short key":              {Key: []byte{0}, Value: nil},
		"truncated group key":    {Key: key[:4], Value: good.Value},
		"truncated group value":  {Key: key, Value: good.Value[:len(good.Value)/2]},
		"truncated offset value": {Key: offset.Key, Value: []byte{0, 4, 0}},
		"truncated offset key":   {Key: offset.Key[:5], Value: []byte{0}},
	} {
		if err := s.coordinator.Replay(coordination.NoProducer, r); err == nil {
			t.Errorf("%s: Replay succeeded, want an error", name)
		}
	}
}

// A corrupt record affects only the state that it describes.
func TestReplayContinuesAfterCorruption(t *testing.T) {
	s := newScript()
	// The group ID length overflows int16.
	poison := offsetRecord(strings.Repeat("x", 40_000), 1).Key
	broken := offsetRecord("g", 8)
	broken.Value = broken.Value[:5]
	for _, r := range []coordination.Record{
		offsetRecord("g", 7), offsetRecord("h", 3), {Key: poison, Value: offsetRecord("g", 1).Value}, broken,
		offsetRecord("i", 4),
	} {
		s.log = append(s.log, logRecord{r, coordination.NoProducer})
	}
	s.reload(kerr.NotCoordinator)
	if len(s.out) != 2 {
		t.Errorf("got replay errors %q, want 2", s.out)
	}
	for group, want := range map[string]offsets.FetchedOffset{
		"g": {Offset: -1, Corrupt: true}, "h": {Offset: 3}, "i": {Offset: 4},
	} {
		if got := s.coordinator.Fetch(group, "t", s.topicID("t"), []int32{0})[0]; got.Offset != want.Offset ||
			got.Corrupt != want.Corrupt {
			t.Errorf("group %s: got %+v, want %+v", group, got, want)
		}
	}
	s.coordinator.ApplyRetention(s.now + 1e12)
	if got := s.coordinator.Fetch("g", "t", s.topicID("t"), []int32{0})[0]; !got.Corrupt {
		t.Error("retention deleted the corrupt offset, which would cause an offset reset")
	}
}

// Replay must copy record data. Otherwise a group would retain the entire read buffer.
func TestReplayCopiesRecordData(t *testing.T) {
	r := classicGroupRecord("g", 1, "m")
	c := New(Config{}, nil)
	if err := c.Replay(coordination.NoProducer, r); err != nil {
		t.Fatal(err)
	}
	clear(r.Key)
	clear(r.Value)
	if got := c.Classic.Describe("g", 5).Members; len(got) != 1 || string(got[0].MemberAssignment) != "assigned" ||
		string(got[0].ProtocolMetadata) != "topics" {
		t.Errorf("members changed after clearing the record buffer: %+v", got)
	}
}

// A guard from a previous coordinator yields the retriable NOT_COORDINATOR, not a transaction state
// error.
func TestVerificationGuardRejectedAfterFailover(t *testing.T) {
	s := newScript()
	r := kmsg.NewPtrTxnOffsetCommitRequest()
	r.Version, r.Group, r.ProducerID = 3, "g", 7
	topic := kmsg.NewTxnOffsetCommitRequestTopic()
	topic.Topic, topic.Partitions = "t", append(topic.Partitions, kmsg.NewTxnOffsetCommitRequestTopicPartition())
	r.Topics = append(r.Topics, topic)
	before, _ := s.coordinator.BeginTxnCommit(r)
	s.reload(kerr.NotCoordinator)
	if _, err := s.coordinator.BeginTxnCommit(r); err != nil {
		t.Fatal(err)
	}
	s.coordinator.CommitInTransaction(s.now, r, before, s.lookupTopic, func(out kmsg.Response) {
		if code := out.(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != kerr.NotCoordinator.Code {
			t.Errorf("got %v, want NOT_COORDINATOR", kerr.ErrorForCode(code))
		}
	})
}
