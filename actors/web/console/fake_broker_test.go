package console

import (
	"encoding/binary"
	"io"
	"net"
	"slices"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// fakeBroker is a Kafka cluster of one node. It serves clusters that would be too expensive to
// create in a real broker. Every log ends at offset 1,000, and every committed offset is 300.
type fakeBroker struct {
	topics map[string]int32 // number of partitions
	groups map[string]fakeGroup
	// inflated is an API whose responses are larger than the limit of a page, or nil.
	inflated *kmsg.Key
	// onProduce, if not nil, is called instead of responding to a Produce request.
	onProduce func()

	address *net.TCPAddr
}

// fakeGroup is a group with one member. It is a classic group unless consumer or streams is set.
type fakeGroup struct {
	topic        string // the group has committed an offset in each partition of this topic, if any
	extraOffsets int32  // further committed offsets, in partitions that do not exist

	subscription, assignment []byte
	consumer                 *kmsg.ConsumerGroupDescribeResponseGroup
	streams                  *kmsg.StreamsGroupDescribeResponseGroup
}

// start serves requests until the test ends. The test must close its clients before then.
func (b *fakeBroker) start(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	b.address = listener.Addr().(*net.TCPAddr)

	var wg sync.WaitGroup
	t.Cleanup(wg.Wait)
	t.Cleanup(func() { _ = listener.Close() })
	wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			wg.Go(func() { b.serve(t, conn) })
		}
	})
}

func (b *fakeBroker) serve(t *testing.T, conn net.Conn) {
	defer conn.Close()
	for {
		var size int32
		if binary.Read(conn, binary.BigEndian, &size) != nil {
			return
		}
		frame := make([]byte, size)
		if _, err := io.ReadFull(conn, frame); err != nil {
			return
		}

		key := kmsg.Key(binary.BigEndian.Uint16(frame))
		request := key.Request()
		request.SetVersion(int16(binary.BigEndian.Uint16(frame[2:])))
		body := frame[10+binary.BigEndian.Uint16(frame[8:]):] // follows the client ID
		if request.IsFlexible() {
			body = body[1:] // no tagged fields
		}
		if err := request.ReadFrom(body); err != nil {
			t.Errorf("decode %s request: %v", key.Name(), err)
			return
		}

		if key == kmsg.Produce && b.onProduce != nil {
			b.onProduce()
			continue
		}

		out := append(make([]byte, 4), frame[4:8]...) // size and correlation ID
		if request.IsFlexible() && key != kmsg.ApiVersions {
			out = append(out, 0)
		}
		out = b.respond(request).AppendTo(out)
		if b.inflated != nil && *b.inflated == key {
			out = append(out, make([]byte, minPageMemoryBytes/decodingFactor(key))...)
		}

		binary.BigEndian.PutUint32(out, uint32(len(out)-4))
		if _, err := conn.Write(out); err != nil {
			return
		}
	}
}

// respond returns an empty response for the APIs that it does not implement.
func (b *fakeBroker) respond(request kmsg.Request) kmsg.Response {
	response := request.ResponseKind()
	switch r := response.(type) {
	case *kmsg.ApiVersionsResponse:
		r.ApiKeys = fakeAPIVersions()
	case *kmsg.MetadataResponse:
		b.metadata(request.(*kmsg.MetadataRequest), r)
	case *kmsg.ListOffsetsResponse:
		listFakeOffsets(request.(*kmsg.ListOffsetsRequest), r)
	case *kmsg.DescribeLogDirsResponse:
		r.Dirs = []kmsg.DescribeLogDirsResponseDir{describeFakeLogDir(request.(*kmsg.DescribeLogDirsRequest))}
	case *kmsg.FindCoordinatorResponse:
		for _, key := range request.(*kmsg.FindCoordinatorRequest).CoordinatorKeys {
			r.Coordinators = append(r.Coordinators, kmsg.FindCoordinatorResponseCoordinator{
				Key: key, NodeID: 1, Host: b.address.IP.String(), Port: int32(b.address.Port),
			})
		}
	case *kmsg.ListGroupsResponse:
		for name := range b.groups {
			r.Groups = append(r.Groups, kmsg.ListGroupsResponseGroup{Group: name, GroupState: "Stable"})
		}
	case *kmsg.DescribeGroupsResponse:
		for _, name := range request.(*kmsg.DescribeGroupsRequest).Groups {
			r.Groups = append(r.Groups, b.describeClassic(name))
		}
	case *kmsg.ConsumerGroupDescribeResponse:
		for _, name := range request.(*kmsg.ConsumerGroupDescribeRequest).Groups {
			if g := b.groups[name].consumer; g != nil {
				r.Groups = append(r.Groups, *g)
			}
		}
	case *kmsg.StreamsGroupDescribeResponse:
		for _, name := range request.(*kmsg.StreamsGroupDescribeRequest).Groups {
			if g := b.groups[name].streams; g != nil {
				r.Groups = append(r.Groups, *g)
			}
		}
	case *kmsg.OffsetFetchResponse:
		for _, g := range request.(*kmsg.OffsetFetchRequest).Groups {
			r.Groups = append(r.Groups, b.committedOffsets(g.Group))
		}
	}
	return response
}

func fakeAPIVersions() (all []kmsg.ApiVersionsResponseApiKey) {
	for key := range kmsg.Key(kmsg.MaxKey + 1) {
		request := key.Request()
		if request == nil || key == kmsg.GetTelemetrySubscriptions {
			continue
		}

		api := kmsg.ApiVersionsResponseApiKey{ApiKey: key.Int16(), MaxVersion: request.MaxVersion()}
		if key == kmsg.OffsetFetch {
			api.MaxVersion = 9 // identifies topics by name
		}
		all = append(all, api)
	}
	return all
}

func (b *fakeBroker) metadata(request *kmsg.MetadataRequest, r *kmsg.MetadataResponse) {
	r.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 1, Host: b.address.IP.String(), Port: int32(b.address.Port)}}

	replicas := []int32{1, 2, 3}
	for name, partitions := range b.topics {
		isRequested := func(t kmsg.MetadataRequestTopic) bool { return *t.Topic == name }
		if request.Topics != nil && !slices.ContainsFunc(request.Topics, isRequested) {
			continue
		}

		topic := kmsg.MetadataResponseTopic{Topic: &name}
		for p := range partitions {
			topic.Partitions = append(topic.Partitions,
				kmsg.MetadataResponseTopicPartition{Partition: p, Leader: 1, Replicas: replicas, ISR: replicas})
		}
		r.Topics = append(r.Topics, topic)
	}

	for _, t := range request.Topics {
		if _, exists := b.topics[*t.Topic]; !exists {
			r.Topics = append(r.Topics,
				kmsg.MetadataResponseTopic{Topic: t.Topic, ErrorCode: kerr.UnknownTopicOrPartition.Code})
		}
	}
}

func listFakeOffsets(request *kmsg.ListOffsetsRequest, r *kmsg.ListOffsetsResponse) {
	const earliest = -2
	for _, t := range request.Topics {
		topic := kmsg.ListOffsetsResponseTopic{Topic: t.Topic}
		for _, p := range t.Partitions {
			listed := kmsg.ListOffsetsResponseTopicPartition{Partition: p.Partition, Offset: 1000}
			if p.Timestamp == earliest {
				listed.Offset = 0
			}
			topic.Partitions = append(topic.Partitions, listed)
		}
		r.Topics = append(r.Topics, topic)
	}
}

// describeFakeLogDir lists each partition three times, as the nodes of a real cluster would in total.
func describeFakeLogDir(request *kmsg.DescribeLogDirsRequest) (dir kmsg.DescribeLogDirsResponseDir) {
	for _, t := range request.Topics {
		topic := kmsg.DescribeLogDirsResponseDirTopic{Topic: t.Topic}
		for _, p := range slices.Repeat(t.Partitions, 3) {
			topic.Partitions = append(topic.Partitions, kmsg.DescribeLogDirsResponseDirTopicPartition{Partition: p})
		}
		dir.Topics = append(dir.Topics, topic)
	}
	return dir
}

func (b *fakeBroker) describeClassic(name string) kmsg.DescribeGroupsResponseGroup {
	g := b.groups[name]
	if g.consumer != nil || g.streams != nil {
		return kmsg.DescribeGroupsResponseGroup{Group: name, ErrorCode: kerr.GroupIDNotFound.Code}
	}

	member := kmsg.DescribeGroupsResponseGroupMember{
		MemberID: "member", ProtocolMetadata: g.subscription, MemberAssignment: g.assignment,
	}
	return kmsg.DescribeGroupsResponseGroup{
		Group: name, State: "Stable", ProtocolType: "consumer",
		Members: []kmsg.DescribeGroupsResponseGroupMember{member},
	}
}

func (b *fakeBroker) committedOffsets(name string) kmsg.OffsetFetchResponseGroup {
	topic := kmsg.OffsetFetchResponseGroupTopic{Topic: b.groups[name].topic}
	if topic.Topic == "" {
		return kmsg.OffsetFetchResponseGroup{Group: name}
	}

	count := b.topics[topic.Topic] + b.groups[name].extraOffsets
	topic.Partitions = make([]kmsg.OffsetFetchResponseGroupTopicPartition, count)
	for p := range topic.Partitions {
		topic.Partitions[p] = kmsg.OffsetFetchResponseGroupTopicPartition{Partition: int32(p), Offset: 300}
	}
	return kmsg.OffsetFetchResponseGroup{Group: name, Topics: []kmsg.OffsetFetchResponseGroupTopic{topic}}
}
