package group

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/group/member"
	"github.com/troupe-mq/troupe/protocol/group/streams"
	"github.com/troupe-mq/troupe/protocol/group/topology"
)

// describer is a script with members of an application that send descriptions.
type describer struct {
	*script
	t *testing.T
}

// asked sends a heartbeat, and reports whether its member is to send the description.
func (d describer) asked(r *kmsg.StreamsGroupHeartbeatRequest) (asked bool) {
	d.t.Helper()
	around := streams.Surroundings{Surroundings: d.surroundings()}
	d.core.Streams.Heartbeat(d.now, member.Client{}, r, around, func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) {
		if asked = r.TopologyDescriptionRequired; r.ErrorCode != 0 {
			d.t.Errorf("a heartbeat: %v", kerr.ErrorForCode(r.ErrorCode))
		}
	})
	d.settle()
	return asked
}

// joins has a member join, or join again, with a topology of an epoch.
func (d describer) joins(id string, epoch int32) (asked bool) {
	d.t.Helper()
	r := joinsStreams(id)
	r.Version, r.Topology.Epoch = 1, epoch
	return d.asked(r)
}

func (d describer) sends(group, id string, epoch int32, what *topology.Description) (err error) {
	d.t.Helper()
	r := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: group, MemberID: id, TopologyEpoch: epoch, TopologyDescription: *what}
	d.core.Streams.UpdateDescription(r, func(r kmsg.Response) {
		err = kerr.ErrorForCode(r.(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse).ErrorCode)
	})
	d.settle()
	if err := d.differs(); err != nil {
		d.t.Error(err)
	}
	return err
}

func (d describer) has(what string, want *topology.Description) {
	d.t.Helper()
	if got := d.core.Streams.Description("g"); !reflect.DeepEqual(got, want) {
		d.t.Errorf("%s: the description is %+v, want %+v", what, got, want)
	}
}

func describedAs(processor string) *topology.Description {
	source := topology.Node{Name: "source", NodeType: 1, SourceTopics: []string{"in"}, Successors: []string{processor}}
	counts := topology.Node{Name: processor, NodeType: 2, Stores: []string{"counts"}}
	return &topology.Description{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{
			{SubtopologyID: "0", Nodes: []topology.Node{source, counts, {Name: "sink", NodeType: 3, SinkTopic: new("out")}}},
		},
		GlobalStores: []kmsg.TopologyDescriptionGlobalStore{{Source: source, Processor: counts}},
	}
}

// A description is asked of one member, is known to the next coordinator, and goes with its
// topology.
func TestADescriptionLastsAsLongAsItsTopology(t *testing.T) {
	d, first := describer{newScript(), t}, describedAs("count")
	if a, b := d.joins("a", 0), d.joins("b", 0); !a || b {
		t.Errorf("the first member is asked: %t, the second: %t", a, b)
	}
	if err := d.sends("g", "a", 0, first); err != nil {
		t.Fatal(err)
	}
	written := len(d.log)
	if err := d.sends("g", "b", 0, first); err != nil || len(d.log) != written {
		t.Errorf("the same again: %v, and %d records", err, len(d.log)-written)
	}
	d.compact()
	d.restart()
	d.has("with the next coordinator", first)
	if d.joins("a", 0) {
		t.Error("the next coordinator asks for what it has")
	}
	if !d.joins("c", 1) {
		t.Error("nobody is asked to describe a newer topology")
	}
	d.has("of a newer topology", nil)
	d.now += 30_000
	if d.joins("a", 0) {
		t.Error("a member is asked to describe a topology that it does not have")
	}
	if err := d.sends("g", "a", 1, first); err != kerr.InvalidRequest {
		t.Errorf("a member describes a topology that it does not have: %v", err)
	}
}

// An application that starts again may have other processors, and the same topology.
func TestAnApplicationThatStartsAgainIsAskedAgain(t *testing.T) {
	d := describer{newScript(), t}
	for _, processor := range []string{"count", "sum", "mean"} {
		if processor == "mean" {
			d.restart()
		}
		if !d.joins("a", 0) {
			t.Errorf("%s: it is not asked", processor)
		}
		if err := d.sends("g", "a", 0, describedAs(processor)); err != nil || d.joins("b", 0) {
			t.Errorf("%s: %v, or it is asked for more", processor, err)
		}
		for _, id := range []string{"a", "b"} {
			r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			r.Group, r.MemberID, r.MemberEpoch = "g", id, -1
			d.asked(r)
		}
		d.has("without members", describedAs(processor))
	}
}

// Who sends no description is asked ever more seldom, and who could not send one is not.
func TestADescriptionIsAskedForWithPauses(t *testing.T) {
	d := describer{newScript(), t}
	if d.asked(joinsStreams("a")) {
		t.Error("it is asked for in version 0")
	}
	var at []int64
	for second := range int64(250) {
		if d.joins("a", 0) {
			at = append(at, second)
		}
		d.now += 1000
	}
	if !reflect.DeepEqual(at, []int64{0, 30, 90, 210}) {
		t.Errorf("it is asked for after %v seconds", at)
	}
}

func TestDescriptionsThatAreRefused(t *testing.T) {
	d, good := describer{newScript(), t}, describedAs("count")
	d.joins("a", 0)
	odd, many, reading := describedAs("count"), describedAs("count"), describedAs("count")
	odd.GlobalStores[0].Source.NodeType = 4
	reading.GlobalStores[0].Source.SourceTopics = make([]string, 10_000)
	for range 20_000 {
		many.Subtopologies[0].Nodes = append(many.Subtopologies[0].Nodes, topology.Node{NodeType: 2})
	}
	const failed = 135
	for what, test := range map[string]struct {
		got  error
		want int16
	}{
		"of no group":      {d.sends("other", "a", 0, good), kerr.GroupIDNotFound.Code},
		"of nobody":        {d.sends("g", "", 0, good), kerr.InvalidRequest.Code},
		"of a stranger":    {d.sends("g", "b", 0, good), kerr.UnknownMemberID.Code},
		"of another epoch": {d.sends("g", "a", 1, good), kerr.InvalidRequest.Code},
		"an odd node":      {d.sends("g", "a", 0, odd), kerr.InvalidRequest.Code},
		"too many nodes":   {d.sends("g", "a", 0, many), failed},
		"too many topics":  {d.sends("g", "a", 0, reading), failed},
		"too many bytes":   {d.sends("g", "a", 0, describedAs(strings.Repeat("x", 1<<20))), failed},
	} {
		if test.got != kerr.ErrorForCode(test.want) {
			t.Errorf("%s: %v, want %v", what, test.got, kerr.ErrorForCode(test.want))
		}
	}
	d.left.left = 100
	if err := d.sends("g", "a", 0, good); err != kerr.ErrorForCode(failed) {
		t.Errorf("without memory: %v", err)
	}
	d.has("after all that", nil)
}

// A description of a few bytes is written with its topology, which may have a megabyte: a member
// cannot have that written again and again.
func TestOneDescriptionIsTakenForEachThatIsAskedFor(t *testing.T) {
	d, first := describer{newScript(), t}, describedAs("count")
	d.joins("a", 0)
	if err := d.sends("g", "a", 0, first); err != nil {
		t.Fatal(err)
	}
	written := len(d.log)
	if err := d.sends("g", "a", 0, &topology.Description{}); err == nil || len(d.log) != written {
		t.Errorf("one that nobody asked for: %v, and %d records", err, len(d.log)-written)
	}
	d.has("after one that nobody asked for", first)
	d.restart()
	if err := d.sends("g", "a", 0, describedAs("sum")); err != nil {
		t.Errorf("one that the coordinator before may have asked for: %v", err)
	}
}

// Kafka's clients read no answer that has a string of more than 32,767 bytes.
func TestADescriptionHasNoNameThatClientsCannotRead(t *testing.T) {
	d, long := describer{newScript(), t}, strings.Repeat("x", 1<<15)
	for what, n := range map[string]topology.Node{
		"node": {Name: long}, "source": {SourceTopics: []string{long}}, "sink": {SinkTopic: &long},
		"store": {Stores: []string{long}}, "successor": {Successors: []string{long}}, "subtopology": {},
	} {
		odd := describedAs("count")
		if n.NodeType = 2; what == "subtopology" {
			odd.Subtopologies[0].SubtopologyID = long
		}
		odd.GlobalStores[0].Processor = n
		d.joins("a", 0)
		if err := d.sends("g", "a", 0, odd); err != kerr.InvalidRequest {
			t.Errorf("a long name of a %s: %v", what, err)
		}
	}
}
