package consumer

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// The bytes are those that the classes of Kafka 4.3.1 write, so that its tools, and whatever else
// decodes __consumer_offsets, read what is written here.
func TestConsumerRecordsAreKafkas(t *testing.T) {
	text := func(s string) *string { return &s }
	updated := member.Metadata{
		Instance: text("i"), ClientID: "c", ClientHost: "/h", Topics: []string{"t", "u"}, Regex: text("x.*"), RebalanceMS: 9,
		Assignor: text("range"),
	}
	mixed := updated
	mixed.Classic = &member.ClassicMetadata{SessionMS: 5, Protocols: []member.ClassicProtocol{{Name: "range", Metadata: []byte{1, 2}}}}
	had := member.TopicPartitions{Topic: [16]byte{1}, Indexes: []int32{0, 2}}
	has := member.TopicPartitions{Topic: [16]byte{1}, Indexes: []int32{0, 2}, Epochs: []int32{3, 4}}
	for name, test := range map[string]struct {
		kind  *member.RecordType
		of    string
		value member.Value
		wants [2]string
	}{
		"epoch": {epochType, "", &member.GroupEpoch{Epoch: 7, Hash: 258}, [2]string{"0003000167", "0000000000070100080000000000000102"}},
		"member": {memberType, "m", &updated, [2]string{
			"000500016700016d", "00000269000263032f68030274027504782e2a000000090672616e676500",
		}},
		"classic member": {memberType, "m", &mixed, [2]string{
			"000500016700016d", "00000269000263032f68030274027504782e2a000000090672616e67650100110100000005020672616e67650301020000",
		}},
		"target epoch": {targetEpochType, "", &member.TargetEpoch{Epoch: 7, Timestamp: 258}, [2]string{"0006000167", "0000000000070100080000000000000102"}},
		"target": {targetType, "m", &member.TargetAssignment{Partitions: member.Partitions{had}}, [2]string{
			"000700016700016d", "000002010000000000000000000000000000000300000000000000020000",
		}},
		"holding": {currentType, "m", &member.CurrentAssignment{Epoch: 4, PreviousEpoch: 3, State: member.Unrevoked, Assigned: member.Partitions{has}, Revoking: member.Partitions{{Topic: [16]byte{2}, Indexes: []int32{1}}}}, [2]string{
			"000800016700016d",
			"0000000000040000000301020100000000000000000000000000000003000000000000000201000903000000030000000402" +
				"0200000000000000000000000000000002000000010000",
		}},
		"matches": {regexType, "x.*", &member.ResolvedRegex{Topics: []string{"xa", "xb"}, Version: 5, Timestamp: 6}, [2]string{
			"00100001670003782e2a", "0000030378610378620000000000000005000000000000000600",
		}},
	} {
		k := member.Key{RecordType: test.kind, Group: "g", Subject: test.of}
		r := k.Record(test.value)
		if got := [2]string{hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)}; got != test.wants {
			t.Errorf("%s: %v, want %v", name, got, test.wants)
		}
		change, err := (&Service{}).Decode(r)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if again := change.Record(); hex.EncodeToString(again.Value) != test.wants[1] {
			t.Errorf("%s reads as %x", name, again.Value)
		}
		for n := range r.Value {
			if _, err := k.DecodeValue(r.Value[:n]); err == nil {
				t.Errorf("%s: the first %d of %d bytes were taken for it", name, n, len(r.Value))
			}
		}
	}
}
