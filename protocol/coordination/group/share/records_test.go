package share

import (
	"encoding/hex"
	"testing"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
)

// The expected bytes were generated with Kafka 4.4.0.
func TestShareRecordEncodingMatchesKafka(t *testing.T) {
	rack := "r"
	assigned := member.Partitions{{Topic: [16]byte{1}, Indexes: []int32{0, 2}}}
	for name, test := range map[string]struct {
		kind    *member.RecordType
		subject string
		value   member.Value
		want    [2]string
	}{
		"epoch": {epochType, "", &groupEpoch{member.GroupEpoch{Epoch: 7, Hash: 258}},
			[2]string{"000b000167", "000000000007000000000000010200"}},
		"member": {memberType, "m", &memberMetadata{
			member.Metadata{Rack: &rack, ClientID: "c", ClientHost: "/h", Topics: []string{"t", "u"}},
		}, [2]string{
			"000a00016700016d", "000002720263032f68030274027500",
		}},
		"target epoch": {targetEpochType, "", &member.TargetEpoch{Epoch: 7, Timestamp: 258},
			[2]string{"000c000167", "0000000000070100080000000000000102"}},
		"target": {targetType, "m", &member.TargetAssignment{Partitions: assigned}, [2]string{
			"000d00016700016d", "000002010000000000000000000000000000000300000000000000020000",
		}},
		"current assignment": {currentType, "m", &currentAssignment{
			member.CurrentAssignment{Epoch: 4, PreviousEpoch: 3, Assigned: assigned},
		}, [2]string{
			"000e00016700016d", "000000000004000000030002010000000000000000000000000000000300000000000000020000",
		}},
		"initialized topics": {initializedType, "",
			&initializedTopics{{ID: [16]byte{1}, Name: "t", Partitions: []int32{0, 2}}}, [2]string{
				"000f000167", "00000102010000000000000000000000000000000274030000000000000002000100",
			}},
	} {
		r := member.Key{RecordType: test.kind, Group: "g", Subject: test.subject}.Record(test.value)
		if got := [2]string{hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)}; got != test.want {
			t.Errorf("%s: got %v, want %v", name, got, test.want)
		}
		change, err := (&Service{}).Decode(r)
		if err != nil {
			t.Errorf("%s: %v", name, err)
		} else if encoded := change.Record(); hex.EncodeToString(encoded.Value) != test.want[1] {
			t.Errorf("%s: round trip changed the value to %x", name, encoded.Value)
		}
	}
}
