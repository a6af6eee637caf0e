package streams

import (
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// The bytes are those that the classes of Kafka 4.3.1 write, which 4.4.0 reads.
func TestStreamsRecordsAreKafkas(t *testing.T) {
	text := func(s string) *string { return &s }
	said := streamer{clientID: "c", clientHost: "/h", rebalanceMS: 9, topologyEpoch: 3, process: "p"}
	static := said
	static.instance, static.endpoint = text("i"), &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "e", Port: 80}
	static.tags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "k", Value: "v"}}
	in := func(of string, index, since int32) given { return given{task{of, index}, since} }
	does := &topology.Topology{Epoch: 3, Subtopologies: []topology.Subtopology{{
		SubtopologyID: "0", SourceTopics: []string{"a", "b"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "c"}}, RepartitionSinkTopics: []string{"s"},
		RepartitionSourceTopics: []kmsg.TopicInfo{{Topic: "r", NumPartitions: 4, ReplicationFactor: 3, Configs: []kmsg.TopicInfoConfig{{Key: "k", Value: "v"}}}},
		CopartitionGroups:       []topology.CopartitionGroup{{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}}},
	}}}
	described := &topology.Description{Subtopologies: []kmsg.TopologyDescriptionSubtopology{{
		SubtopologyID: "0", Nodes: []topology.Node{{Name: "s", NodeType: 1, SourceTopics: []string{"a"}, Successors: []string{"p"}}},
	}}}
	for name, test := range map[string]struct {
		kind  *member.RecordType
		of    string
		value member.Value
		wants [2]string
	}{
		"epoch": {epochType, "", &groupEpoch{7, 258, 3, "1", ""}, [2]string{
			"0011000167", "000000000007000000000000010202000400000003011902156e756d2e7374616e6462792e7265706c69636173023100",
		}},
		"epoch with tags": {epochType, "", &groupEpoch{7, 258, 3, "1", "zone"}, [2]string{
			"0011000167", "000000000007000000000000010202000400000003013a" + "03156e756d2e7374616e6462792e7265706c69636173023100" + "1b7261636b2e61776172652e61737369676e6d656e742e74616773057a6f6e6500",
		}},
		"member": {memberType, "m", &said, [2]string{"001300016700016d", "000000000263032f6800000009000000030270ff0100"}},
		"static member": {memberType, "m", &static, [2]string{
			"001300016700016d", "00000269000263032f680000000900000003027001026500500002026b02760000",
		}},
		"target epoch": {targetEpochType, "", &member.TargetEpoch{Epoch: 7, Timestamp: 258}, [2]string{"0014000167", "0000000000070100080000000000000102"}},
		"target": {targetType, "m", &workTarget{work{{in("0", 0, 0), in("0", 2, 0), in("1", 1, 0)}, {in("0", 1, 0)}}}, [2]string{
			"001500016700016d", "00000302300300000000000000020002310200000001000202300200000001000100",
		}},
		"working": {currentType, "m", &working{4, 3, member.Unrevoked, work{{in("0", 0, 3), in("0", 2, 4)}, {in("1", 1, 0)}}, work{{in("1", 0, 2)}}}, [2]string{
			"001600016700016d",
			"000000000004000000030102023003000000000000000201000903000000030000000402023102000000010001" +
				"02023102000000000100050200000002010100",
		}},
		"topology": {topologyType, "", &shape{Topology: does}, [2]string{
			"0017000167",
			"000000000003020230030261026201020263000000000000010002027302027200000004000302026b02760000" +
				"0202000001020000000000",
		}},
		// Troupe's own: the same with one tag, 10000, which all others pass over
		"described topology": {topologyType, "", &shape{does, described}, [2]string{
			"0017000167",
			"000000000003020230030261026201020263000000000000010002027302027200000004000302026b02760000" +
				"02020000010200000000" + "01904e13" + "02023002027301020261000102027000000100",
		}},
	} {
		k := member.Key{RecordType: test.kind, Group: "g", Subject: test.of}
		r := k.Record(test.value)
		if got := [2]string{hex.EncodeToString(r.Key), hex.EncodeToString(r.Value)}; got != test.wants {
			t.Errorf("%s: %v, want %v", name, got, test.wants)
		}
		change, err := (&Groups{}).Decode(r)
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
