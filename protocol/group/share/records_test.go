package share

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/group/member"
)

// The bytes are those that the classes of Kafka 4.4.0 write.
func TestShareRecordsAreKafkas(t *testing.T) {
	rack := "r"
	had := member.Partitions{{Topic: [16]byte{1}, Indexes: []int32{0, 2}}}
	for name, test := range map[string]struct {
		kind  *member.RecordType
		of    string
		value member.Value
		wants [2]string
	}{
		"epoch": {epochType, "", &groupEpoch{member.GroupEpoch{Epoch: 7, Hash: 258}}, [2]string{"000b000167", "000000000007000000000000010200"}},
		"member": {memberType, "m", &subscriber{member.Metadata{Rack: &rack, ClientID: "c", ClientHost: "/h", Topics: []string{"t", "u"}}}, [2]string{
			"000a00016700016d", "000002720263032f68030274027500",
		}},
		"target epoch": {targetEpochType, "", &member.TargetEpoch{Epoch: 7, Timestamp: 258}, [2]string{"000c000167", "0000000000070100080000000000000102"}},
		"target": {targetType, "m", &member.TargetAssignment{Partitions: had}, [2]string{
			"000d00016700016d", "000002010000000000000000000000000000000300000000000000020000",
		}},
		"holding": {currentType, "m", &holding{member.CurrentAssignment{Epoch: 4, PreviousEpoch: 3, Assigned: had}}, [2]string{
			"000e00016700016d", "000000000004000000030002010000000000000000000000000000000300000000000000020000",
		}},
		"begun": {begunType, "", &begun{{ID: [16]byte{1}, Name: "t", Partitions: []int32{0, 2}}}, [2]string{
			"000f000167", "00000102010000000000000000000000000000000274030000000000000002000100",
		}},
	} {
		r := member.Key{RecordType: test.kind, Group: "g", Subject: test.of}.Record(test.value)
		if got := [2]string{hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)}; got != test.wants {
			t.Errorf("%s: %v, want %v", name, got, test.wants)
		}
		change, err := (&Groups{}).Decode(r)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if again := change.Record(); hex.EncodeToString(again.Value) != test.wants[1] {
			t.Errorf("%s reads as %x", name, again.Value)
		}
	}
}
