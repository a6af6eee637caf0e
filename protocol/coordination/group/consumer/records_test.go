package consumer

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// The expected bytes come from Kafka 4.3.1. Matching them lets existing tools decode
// __consumer_offsets.
func TestConsumerRecordEncodingMatchesKafka(t *testing.T) {
	text := func(s string) *string { return &s }
	metadata := member.Metadata{
		Instance:    text("i"),
		ClientID:    "c",
		ClientHost:  "/h",
		Topics:      []string{"t", "u"},
		Regex:       text("x.*"),
		RebalanceMS: 9,
		Assignor:    text("range"),
	}
	mixed := metadata
	mixed.Classic = &member.ClassicMetadata{
		SessionMS: 5,
		Protocols: []member.ClassicProtocol{{Name: "range", Metadata: []byte{1, 2}}},
	}
	target := member.TopicPartitions{Topic: [16]byte{1}, Indexes: []int32{0, 2}}
	assigned := member.TopicPartitions{Topic: [16]byte{1}, Indexes: []int32{0, 2}, Epochs: []int32{3, 4}}
	for name, test := range map[string]struct {
		kind    *member.RecordType
		subject string
		value   member.Value
		want    [2]string
	}{
		"epoch": {epochType, "", &member.GroupEpoch{Epoch: 7, Hash: 258},
			[2]string{"0003000167", "0000000000070100080000000000000102"}},
		"member": {memberType, "m", &metadata, [2]string{
			"000500016700016d", "00000269000263032f68030274027504782e2a000000090672616e676500",
		}},
		"classic member": {memberType, "m", &mixed, [2]string{
			"000500016700016d",
			"00000269000263032f68030274027504782e2a000000090672616e67650100110100000005020672616e67650301020000",
		}},
		"target epoch": {targetEpochType, "", &member.TargetEpoch{Epoch: 7, Timestamp: 258},
			[2]string{"0006000167", "0000000000070100080000000000000102"}},
		"target": {targetType, "m", &member.TargetAssignment{Partitions: member.Partitions{target}}, [2]string{
			"000700016700016d", "000002010000000000000000000000000000000300000000000000020000",
		}},
		"current assignment": {currentType, "m", &member.CurrentAssignment{
			Epoch:         4,
			PreviousEpoch: 3,
			State:         member.Unrevoked,
			Assigned:      member.Partitions{assigned},
			Revoking:      member.Partitions{{Topic: [16]byte{2}, Indexes: []int32{1}}},
		}, [2]string{
			"000800016700016d",
			"0000000000040000000301020100000000000000000000000000000003000000000000000201000903000000030000000402" +
				"0200000000000000000000000000000002000000010000",
		}},
		"matches": {regexType, "x.*", &member.ResolvedRegex{Topics: []string{"xa", "xb"}, Version: 5, Timestamp: 6},
			[2]string{
				"00100001670003782e2a", "0000030378610378620000000000000005000000000000000600",
			}},
	} {
		k := member.Key{RecordType: test.kind, Group: "g", Subject: test.subject}
		r := k.Record(test.value)
		if got := [2]string{hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)}; got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
		change, err := (&Service{}).Decode(r)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if encoded := change.Record(); hex.EncodeToString(encoded.Value) != test.want[1] {
			t.Errorf("%s: round trip changed the value to %x", name, encoded.Value)
		}
		for n := range r.Value {
			if _, err := k.DecodeValue(r.Value[:n]); err == nil {
				t.Errorf("%s: decoded a value truncated to %d of %d bytes, want an error", name, n, len(r.Value))
			}
		}
	}
}
