package group

import (
	"reflect"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol/coordination/group/member"
	"github.com/troupe-mq/troupe/protocol/coordination/group/streams"
	"github.com/troupe-mq/troupe/protocol/coordination/group/topology"
)

// descriptionHarness drives streams members that send topology descriptions.
type descriptionHarness struct {
	*script
	t *testing.T
}

// sendHeartbeat sends r and reports whether the response requests a topology description.
func (d descriptionHarness) sendHeartbeat(r *kmsg.StreamsGroupHeartbeatRequest) (requested bool) {
	d.t.Helper()
	ctx := streams.HeartbeatContext{RequestContext: d.requestContext()}
	d.coordinator.Streams.Heartbeat(d.now, member.Client{}, r, ctx,
		func(r *kmsg.StreamsGroupHeartbeatResponse, _ []kmsg.TopicInfo) {
			if requested = r.TopologyDescriptionRequired; r.ErrorCode != 0 {
				d.t.Errorf("heartbeat failed: %v", kerr.ErrorForCode(r.ErrorCode))
			}
		})
	d.flushWrites()
	return requested
}

// joinWithTopology joins or rejoins with the given topology epoch and reports whether a description
// is requested.
func (d descriptionHarness) joinWithTopology(id string, epoch int32) (requested bool) {
	d.t.Helper()
	r := newStreamsJoinRequest(id)
	r.Version, r.Topology.Epoch = 1, epoch
	return d.sendHeartbeat(r)
}

func (d descriptionHarness) sendDescription(
	group, id string, epoch int32, description *topology.Description,
) (err error) {
	d.t.Helper()
	r := &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{
		Group: group, MemberID: id, TopologyEpoch: epoch, TopologyDescription: *description,
	}
	d.coordinator.Streams.UpdateDescription(r, func(r kmsg.Response) {
		err = kerr.ErrorForCode(r.(*kmsg.StreamsGroupTopologyDescriptionUpdateResponse).ErrorCode)
	})
	d.flushWrites()
	if err := d.checkReplay(); err != nil {
		d.t.Error(err)
	}
	return err
}

func (d descriptionHarness) checkDescription(label string, want *topology.Description) {
	d.t.Helper()
	if got := d.coordinator.Streams.Description("g"); !reflect.DeepEqual(got, want) {
		d.t.Errorf("%s: got description %+v, want %+v", label, got, want)
	}
}

func newDescription(processor string) *topology.Description {
	source := topology.Node{Name: "source", NodeType: 1, SourceTopics: []string{"in"}, Successors: []string{processor}}
	counts := topology.Node{Name: processor, NodeType: 2, Stores: []string{"counts"}}
	return &topology.Description{
		Subtopologies: []kmsg.TopologyDescriptionSubtopology{
			{
				SubtopologyID: "0",
				Nodes:         []topology.Node{source, counts, {Name: "sink", NodeType: 3, SinkTopic: new("out")}},
			},
		},
		GlobalStores: []kmsg.TopologyDescriptionGlobalStore{{Source: source, Processor: counts}},
	}
}

// A description is requested from one member, survives failover and is dropped when the topology
// changes.
func TestDescriptionPersistsUntilTopologyChanges(t *testing.T) {
	d, first := descriptionHarness{newScript(), t}, newDescription("count")
	if a, b := d.joinWithTopology("a", 0), d.joinWithTopology("b", 0); !a || b {
		t.Errorf("description requested from first member: %t, second: %t; want true, false", a, b)
	}
	if err := d.sendDescription("g", "a", 0, first); err != nil {
		t.Fatal(err)
	}
	written := len(d.log)
	if err := d.sendDescription("g", "b", 0, first); err != nil || len(d.log) != written {
		t.Errorf("duplicate description: got %v and %d records, want nil and 0", err, len(d.log)-written)
	}
	d.compact()
	d.restart()
	d.checkDescription("after failover", first)
	if d.joinWithTopology("a", 0) {
		t.Error("stored description was requested again after failover")
	}
	if !d.joinWithTopology("c", 1) {
		t.Error("no description requested for the new topology")
	}
	d.checkDescription("after topology update", nil)
	d.now += 30_000
	if d.joinWithTopology("a", 0) {
		t.Error("description requested from a member with a stale topology")
	}
	if err := d.sendDescription("g", "a", 1, first); err != kerr.InvalidRequest {
		t.Errorf("description from a member with a stale topology: got %v, want INVALID_REQUEST", err)
	}
}

// A restarted application may have different processors with the same topology.
func TestDescriptionRequestedAfterApplicationRestart(t *testing.T) {
	d := descriptionHarness{newScript(), t}
	for _, processor := range []string{"count", "sum", "mean"} {
		if processor == "mean" {
			d.restart()
		}
		if !d.joinWithTopology("a", 0) {
			t.Errorf("%s: no description requested", processor)
		}
		if err := d.sendDescription("g", "a", 0, newDescription(processor)); err != nil || d.joinWithTopology("b", 0) {
			t.Errorf("%s: update failed (%v) or description was requested again", processor, err)
		}
		for _, id := range []string{"a", "b"} {
			r := kmsg.NewPtrStreamsGroupHeartbeatRequest()
			r.Group, r.MemberID, r.MemberEpoch = "g", id, -1
			d.sendHeartbeat(r)
		}
		d.checkDescription("without members", newDescription(processor))
	}
}

// Unanswered description requests back off exponentially. Version 0 clients receive no requests.
func TestDescriptionRequestBackoff(t *testing.T) {
	d := descriptionHarness{newScript(), t}
	if d.sendHeartbeat(newStreamsJoinRequest("a")) {
		t.Error("description requested from a version 0 client")
	}
	var at []int64
	for second := range int64(250) {
		if d.joinWithTopology("a", 0) {
			at = append(at, second)
		}
		d.now += 1000
	}
	if !reflect.DeepEqual(at, []int64{0, 30, 90, 210}) {
		t.Errorf("description requested at seconds %v, want [0 30 90 210]", at)
	}
}

func TestDescriptionValidation(t *testing.T) {
	d, good := descriptionHarness{newScript(), t}, newDescription("count")
	d.joinWithTopology("a", 0)
	invalid, many, manyTopics := newDescription("count"), newDescription("count"), newDescription("count")
	invalid.GlobalStores[0].Source.NodeType = 4
	manyTopics.GlobalStores[0].Source.SourceTopics = make([]string, 10_000)
	for range 20_000 {
		many.Subtopologies[0].Nodes = append(many.Subtopologies[0].Nodes, topology.Node{NodeType: 2})
	}
	const failed = 135
	for label, test := range map[string]struct {
		got  error
		want int16
	}{
		"unknown group":     {d.sendDescription("other", "a", 0, good), kerr.GroupIDNotFound.Code},
		"empty member ID":   {d.sendDescription("g", "", 0, good), kerr.InvalidRequest.Code},
		"unknown member":    {d.sendDescription("g", "b", 0, good), kerr.UnknownMemberID.Code},
		"wrong epoch":       {d.sendDescription("g", "a", 1, good), kerr.InvalidRequest.Code},
		"invalid node type": {d.sendDescription("g", "a", 0, invalid), kerr.InvalidRequest.Code},
		"too many nodes":    {d.sendDescription("g", "a", 0, many), failed},
		"too many topics":   {d.sendDescription("g", "a", 0, manyTopics), failed},
		"too many bytes":    {d.sendDescription("g", "a", 0, newDescription(strings.Repeat("x", 1<<20))), failed},
	} {
		if test.got != kerr.ErrorForCode(test.want) {
			t.Errorf("%s: got %v, want %v", label, test.got, kerr.ErrorForCode(test.want))
		}
	}
	d.budget.available = 100
	if err := d.sendDescription("g", "a", 0, good); err != kerr.ErrorForCode(failed) {
		t.Errorf("without memory: %v", err)
	}
	d.checkDescription("after rejected updates", nil)
}

// Each description update rewrites the topology, which may be a megabyte. Unsolicited updates are
// rejected to limit write amplification.
func TestDescriptionRejectedUnlessRequested(t *testing.T) {
	d, first := descriptionHarness{newScript(), t}, newDescription("count")
	d.joinWithTopology("a", 0)
	if err := d.sendDescription("g", "a", 0, first); err != nil {
		t.Fatal(err)
	}
	written := len(d.log)
	if err := d.sendDescription("g", "a", 0, &topology.Description{}); err == nil || len(d.log) != written {
		t.Errorf("unsolicited description: got %v and %d records, want an error and 0", err, len(d.log)-written)
	}
	d.checkDescription("after an unsolicited description", first)
	d.restart()
	if err := d.sendDescription("g", "a", 0, newDescription("sum")); err != nil {
		t.Errorf("first description after failover was rejected: %v", err)
	}
}

// Kafka clients cannot parse responses with strings longer than 32,767 bytes.
func TestDescriptionRejectsOversizedNames(t *testing.T) {
	d, long := descriptionHarness{newScript(), t}, strings.Repeat("x", 1<<15)
	for label, n := range map[string]topology.Node{
		"node": {Name: long}, "source": {SourceTopics: []string{long}}, "sink": {SinkTopic: &long},
		"store": {Stores: []string{long}}, "successor": {Successors: []string{long}}, "subtopology": {},
	} {
		invalid := newDescription("count")
		if n.NodeType = 2; label == "subtopology" {
			invalid.Subtopologies[0].SubtopologyID = long
		}
		invalid.GlobalStores[0].Processor = n
		d.joinWithTopology("a", 0)
		if err := d.sendDescription("g", "a", 0, invalid); err != kerr.InvalidRequest {
			t.Errorf("oversized %s name: got %v, want INVALID_REQUEST", label, err)
		}
	}
}
