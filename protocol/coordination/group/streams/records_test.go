package streams

import (
	"encoding/hex"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// The expected bytes were generated with Kafka 4.3.1 and are readable by 4.4.0.
func TestStreamsRecordEncodingMatchesKafka(t *testing.T) {
	text := func(s string) *string { return &s }
	reported := memberMetadata{clientID: "c", clientHost: "/h", rebalanceMS: 9, topologyEpoch: 3, process: "p"}
	static := reported
	static.instance, static.endpoint = text("i"), &kmsg.StreamsGroupHeartbeatRequestUserEndpoint{Host: "e", Port: 80}
	static.tags = []kmsg.StreamsGroupHeartbeatRequestClientTag{{Key: "k", Value: "v"}}
	newTask := func(subtopology string, index, epoch int32) assignedTask {
		return assignedTask{task{subtopology, index}, epoch}
	}
	topo := &topology.Topology{Epoch: 3, Subtopologies: []topology.Subtopology{{
		SubtopologyID: "0", SourceTopics: []string{"a", "b"}, StateChangelogTopics: []kmsg.TopicInfo{{Topic: "c"}},
		RepartitionSinkTopics: []string{"s"},
		RepartitionSourceTopics: []kmsg.TopicInfo{
			{
				Topic:             "r",
				NumPartitions:     4,
				ReplicationFactor: 3,
				Configs:           []kmsg.TopicInfoConfig{{Key: "k", Value: "v"}},
			},
		},
		CopartitionGroups: []topology.CopartitionGroup{
			{SourceTopics: []int16{0}, RepartitionSourceTopics: []int16{0}},
		},
	}}}
	described := &topology.Description{Subtopologies: []kmsg.TopologyDescriptionSubtopology{{
		SubtopologyID: "0", Nodes: []topology.Node{
			{Name: "s", NodeType: 1, SourceTopics: []string{"a"}, Successors: []string{"p"}},
		},
	}}}
	for name, test := range map[string]struct {
		kind    *member.RecordType
		subject string
		value   member.Value
		want    [2]string
	}{
		"epoch": {epochType, "", &groupEpoch{7, 258, 3, "1", ""}, [2]string{
			"0011000167",
			"000000000007000000000000010202000400000003011902156e756d2e7374616e6462792e7265706c69636173023100",
		}},
		"epoch with tags": {epochType, "", &groupEpoch{7, 258, 3, "1", "zone"}, [2]string{
			"0011000167", "000000000007000000000000010202000400000003013a" +
				"03156e756d2e7374616e6462792e7265706c69636173023100" +
				"1b7261636b2e61776172652e61737369676e6d656e742e74616773057a6f6e6500",
		}},
		"member": {memberType, "m", &reported, [2]string{
			"001300016700016d", "000000000263032f6800000009000000030270ff0100",
		}},
		"static member": {memberType, "m", &static, [2]string{
			"001300016700016d", "00000269000263032f680000000900000003027001026500500002026b02760000",
		}},
		"target epoch": {targetEpochType, "", &member.TargetEpoch{Epoch: 7, Timestamp: 258},
			[2]string{"0014000167", "0000000000070100080000000000000102"}},
		"target": {targetType, "m", &targetAssignment{
			tasksByRole{{newTask("0", 0, 0), newTask("0", 2, 0), newTask("1", 1, 0)}, {newTask("0", 1, 0)}},
		}, [2]string{
			"001500016700016d", "00000302300300000000000000020002310200000001000202300200000001000100",
		}},
		"current assignment": {currentType, "m", &currentAssignment{
			4, 3, member.Unrevoked, tasksByRole{{newTask("0", 0, 3), newTask("0", 2, 4)}, {newTask("1", 1, 0)}},
			tasksByRole{{newTask("1", 0, 2)}},
		}, [2]string{
			"001600016700016d",
			"000000000004000000030102023003000000000000000201000903000000030000000402023102000000010001" +
				"02023102000000000100050200000002010100",
		}},
		"topology": {topologyType, "", &topologyValue{Topology: topo}, [2]string{
			"0017000167",
			"000000000003020230030261026201020263000000000000010002027302027200000004000302026b02760000" +
				"0202000001020000000000",
		}},
		// Tag 10000 is a Troupe extension that other readers skip.
		"described topology": {topologyType, "", &topologyValue{topo, described}, [2]string{
			"0017000167",
			"000000000003020230030261026201020263000000000000010002027302027200000004000302026b02760000" +
				"02020000010200000000" + "01904e13" + "02023002027301020261000102027000000100",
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
