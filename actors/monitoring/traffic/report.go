package traffic

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"
)

// NodeReport is one node's response to a Request.
type NodeReport struct {
	Since   time.Time   `json:"Since"` // start of the node's record of reads and writes
	Entries []Entry     `json:"Entries,omitempty"`
	Topics  []NodeTopic `json:"Topics,omitempty"`
	Disk    *Disk       `json:"Disk,omitempty"`

	Started time.Time `json:"Started,omitzero"` // of the node, and thus of its totals
}

// NodeTopic is the usage of a topic on one node.
type NodeTopic struct {
	Topic     string    `json:"Topic"`
	LastWrite time.Time `json:"LastWrite,omitzero"` // see Activity
	LastRead  time.Time `json:"LastRead,omitzero"`
	// LastGrowth is the latest arrival time in the partitions that the node leads; see lag.Arrivals.
	LastGrowth time.Time     `json:"LastGrowth,omitzero"`
	Replicas   []ReplicaSize `json:"Replicas,omitempty"`
	// Rates holds the known offsets per second of the partitions that the node leads.
	Rates map[int32]float64 `json:"Rates,omitempty"`
}

// ReplicaSize is the size of a replica's local log.
type ReplicaSize struct {
	Partition int32 `json:"Partition"`
	Bytes     int64 `json:"Bytes"`
	FullBytes int64 `json:"FullBytes"` // see Growth.FullBytes
}

// Report is the cluster's response to a Query.
type Report struct {
	// Missing lists the nodes that are down or too slow to report. Their traffic is omitted.
	Missing []int32 `json:"Missing,omitempty"`
	// Since is the latest NodeReport.Since. Earlier reads and writes may be unknown.
	Since time.Time `json:"Since"`
	// Started is the latest start of a reporting node. Totals omit a node's earlier traffic.
	Started time.Time `json:"Started,omitzero"`

	Entries []Entry      `json:"Entries,omitempty"` // heaviest first, and Others last
	Topics  []TopicUsage `json:"Topics,omitempty"`  // sorted by name
	Disks   []Disk       `json:"Disks,omitempty"`   // sorted by node
}

// TopicUsage describes the size and the last use of a topic.
type TopicUsage struct {
	Topic string `json:"Topic"`
	// Bytes is the local size of one replica of each partition, or Unknown.
	Bytes     int64 `json:"Bytes"`
	FullBytes int64 `json:"FullBytes"` // at full retention; Unknown or Unlimited
	// LastWrite and LastRead are zero if they are unknown or do not exist.
	LastWrite time.Time `json:"LastWrite,omitzero"`
	LastRead  time.Time `json:"LastRead,omitzero"`
	// LastGrowth is an upper bound of an unknown LastWrite. It is zero without any record.
	LastGrowth time.Time `json:"LastGrowth,omitzero"`

	Rates map[int32]float64 `json:"Rates,omitempty"` // see Rate
}

// Rate returns the offsets per second that are written to a partition, or Unknown.
func (u TopicUsage) Rate(partition int32) float64 {
	if perSecond, ok := u.Rates[partition]; ok {
		return perSecond
	}
	return Unknown
}

// Merge combines the nodes' reports. partitions returns the number of partitions of a topic.
func (r Request) Merge(reports []NodeReport, missing []int32, partitions func(topic string) int) Report {
	merged := Report{Missing: missing}
	entries := entrySums{}
	topics := map[string][]NodeTopic{}
	for _, n := range reports {
		merged.Since = latest(merged.Since, n.Since)
		merged.Started = latest(merged.Started, n.Started)
		for _, e := range n.Entries {
			entries.add(e)
		}
		for _, t := range n.Topics {
			topics[t.Topic] = append(topics[t.Topic], t)
		}
		if n.Disk != nil {
			merged.Disks = append(merged.Disks, *n.Disk)
		}
	}

	merged.Entries = entries.rank(r.Query.limit())
	slices.SortFunc(merged.Disks, func(a, b Disk) int { return cmp.Compare(a.Node, b.Node) })
	if r.Query.Usage {
		for _, name := range slices.Sorted(slices.Values(r.Topics)) {
			merged.Topics = append(merged.Topics, mergeTopic(name, partitions(name), topics[name]))
		}
	}
	return merged
}

// lastWritePrecision is the time by which a log may grow after the last known write.
const lastWritePrecision = 2 * time.Minute

func mergeTopic(name string, partitions int, reports []NodeTopic) TopicUsage {
	usage := TopicUsage{Topic: name, Rates: map[int32]float64{}}
	sizes := slices.Repeat([]ReplicaSize{{Bytes: Unknown, FullBytes: Unknown}}, partitions)
	for _, t := range reports {
		usage.LastWrite = latest(usage.LastWrite, t.LastWrite)
		usage.LastRead = latest(usage.LastRead, t.LastRead)
		usage.LastGrowth = latest(usage.LastGrowth, t.LastGrowth)
		maps.Copy(usage.Rates, t.Rates)

		for _, replica := range t.Replicas {
			if p := int(replica.Partition); p < partitions { // The peer's metadata can be newer.
				sizes[p].Bytes = max(sizes[p].Bytes, replica.Bytes)
				sizes[p].FullBytes = max(sizes[p].FullBytes, replica.FullBytes)
			}
		}
	}

	for _, size := range sizes {
		usage.Bytes = addSizes(usage.Bytes, size.Bytes)
		usage.FullBytes = addSizes(usage.FullBytes, size.FullBytes)
	}

	// Later growth reveals a write whose time was lost, as in a crash.
	if usage.LastGrowth.Sub(usage.LastWrite) > lastWritePrecision {
		usage.LastWrite = time.Time{}
	}
	return usage
}

// Err returns an error that names the missing nodes, or nil if the report is complete.
func (r Report) Err() error {
	if len(r.Missing) == 0 {
		return nil
	}

	nodes := make([]string, len(r.Missing))
	for i, id := range r.Missing {
		nodes[i] = "node " + strconv.Itoa(int(id))
	}
	return fmt.Errorf("no report from %s (down or overloaded)", strings.Join(nodes, ", "))
}

// Usage returns the usage of a topic. Its sizes are Unknown if the report lacks the topic.
func (r Report) Usage(topic string) TopicUsage {
	byName := func(u TopicUsage, name string) int { return strings.Compare(u.Topic, name) }
	if i, found := slices.BinarySearchFunc(r.Topics, topic, byName); found {
		return r.Topics[i]
	}
	return TopicUsage{Topic: topic, Bytes: Unknown, FullBytes: Unknown}
}

// EntriesByTopic returns the entries of each topic, in the report's order.
func (r Report) EntriesByTopic() map[string][]Entry {
	byTopic := map[string][]Entry{}
	for _, e := range r.Entries {
		byTopic[e.Topic] = append(byTopic[e.Topic], e)
	}
	return byTopic
}

// TopicOrders lists the orders of CompareTopics, starting with the default.
var TopicOrders = []string{"name", "size", "full-size", "last-write", "last-read"}

// CompareTopics sorts the largest or the least recently used topic first, and otherwise by name.
func CompareTopics(order string, a, b TopicUsage) (result int) {
	switch order {
	case "size":
		result = cmp.Compare(b.Bytes, a.Bytes)
	case "full-size":
		result = cmp.Compare(b.FullBytes, a.FullBytes)
	case "last-write":
		result = latest(a.LastWrite, a.LastGrowth).Compare(latest(b.LastWrite, b.LastGrowth))
	case "last-read":
		result = a.LastRead.Compare(b.LastRead)
	}
	return cmp.Or(result, strings.Compare(a.Topic, b.Topic))
}
