package topology

import (
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/protocol"
)

// Description is a topology for people to read (KIP-1331): its sources, processors and sinks, and
// what follows which. Nothing is decided by it.
type Description = kmsg.TopologyDescription

// Node is a source, a processor or a sink of a description.
type Node = kmsg.TopologyDescriptionNode

// What a description may have. It is kept in one record with its topology.
const (
	maxDescriptionBytes = 1 << 20
	maxNodes            = 20_000
)

// The types of nodes are 1, a source, 2, a processor, and 3, a sink.
const firstNodeType, lastNodeType = 1, 3

// CheckDescription tells why a description is not kept, nil if it is.
func CheckDescription(d *Description) *protocol.Error {
	nodes, topics, known := 0, 0, true
	eachNode(d, func(n *Node) {
		nodes, topics = nodes+1, topics+len(n.SourceTopics)
		known = known && n.NodeType >= firstNodeType && n.NodeType <= lastNodeType
	})
	if !known { // Kafka's clients could not read it
		return protocol.Errorf(kerr.InvalidRequest, "A node of a topology is a source, a processor or a sink.")
	}
	if nodes > maxNodes || topics > maxTopics || len(d.Subtopologies) > maxSubtopologies || len(AppendDescription(nil, d)) > maxDescriptionBytes {
		return protocol.Errorf(kerr.StreamsTopologyDescriptionUpdateFailed,
			"The description of a topology has at most %d subtopologies, %d nodes, %d source topics and %d bytes.",
			maxSubtopologies, maxNodes, maxTopics, maxDescriptionBytes)
	}
	if longestName(d) > math.MaxInt16 { // nor could they an answer that has it
		return protocol.Errorf(kerr.InvalidRequest, "A name in the description of a topology has at most %d bytes.", math.MaxInt16)
	}
	return nil
}

// longestName is how many bytes the longest string of a description has.
func longestName(d *Description) (most int) {
	see := func(names ...string) {
		for _, name := range names {
			most = max(most, len(name))
		}
	}
	for _, s := range d.Subtopologies {
		see(s.SubtopologyID)
	}
	eachNode(d, func(n *Node) {
		see(n.Name)
		see(n.Stores...)
		see(n.Successors...)
	})
	see(Named(d)...)
	return most
}

func eachNode(d *Description, do func(*Node)) {
	for _, s := range d.Subtopologies {
		for i := range s.Nodes {
			do(&s.Nodes[i])
		}
	}
	for i := range d.GlobalStores {
		do(&d.GlobalStores[i].Source)
		do(&d.GlobalStores[i].Processor)
	}
}

// Named are the topics that a description names, each once. A topology has neither those that the
// application only writes to, nor those of global stores.
func Named(d *Description) (all []string) {
	eachNode(d, func(n *Node) {
		if all = append(all, n.SourceTopics...); n.SinkTopic != nil {
			all = append(all, *n.SinkTopic)
		}
	})
	slices.Sort(all)
	return slices.Compact(all)
}

// DescriptionSize is about what a description takes in memory; nil takes none.
func DescriptionSize(d *Description) int64 {
	if d == nil {
		return 0
	}
	// lists have up to twice the room that they need
	size := len(AppendDescription(nil, d)) + 100*len(d.Subtopologies)
	eachNode(d, func(n *Node) { size += 250 + 40*(len(n.SourceTopics)+len(n.Stores)+len(n.Successors)) })
	return int64(size)
}

// AppendDescription appends a description as requests have it.
func AppendDescription(b []byte, d *Description) []byte {
	b = appendAll(b, d.Subtopologies, func(b []byte, s kmsg.TopologyDescriptionSubtopology) []byte {
		return appendAll(kbin.AppendCompactString(b, s.SubtopologyID), s.Nodes, appendNode)
	})
	return noTags(appendAll(b, d.GlobalStores, func(b []byte, s kmsg.TopologyDescriptionGlobalStore) []byte {
		return noTags(appendNode(noTags(appendNode(b, s.Source)), s.Processor))
	}))
}

// readDescription reads what AppendDescription appended.
func readDescription(b *kbin.Reader) *Description {
	d := &Description{}
	d.Subtopologies = readAll(b, func(b *kbin.Reader) (s kmsg.TopologyDescriptionSubtopology) {
		s.SubtopologyID, s.Nodes = b.CompactString(), readAll(b, readNode)
		return s
	})
	d.GlobalStores = readAll(b, func(b *kbin.Reader) (s kmsg.TopologyDescriptionGlobalStore) {
		for _, n := range []*Node{&s.Source, &s.Processor} {
			*n = readNode(b)
			kmsg.SkipTags(b)
		}
		return s
	})
	kmsg.SkipTags(b)
	return d
}

func appendNode(b []byte, n Node) []byte {
	b = appendStrings(kbin.AppendInt8(kbin.AppendCompactString(b, n.Name), n.NodeType), n.SourceTopics)
	return appendStrings(appendStrings(kbin.AppendCompactNullableString(b, n.SinkTopic), n.Stores), n.Successors)
}

func readNode(b *kbin.Reader) (n Node) {
	n.Name, n.NodeType, n.SourceTopics = b.CompactString(), b.Int8(), readStrings(b)
	n.SinkTopic, n.Stores, n.Successors = b.CompactNullableString(), readStrings(b), readStrings(b)
	return n
}
