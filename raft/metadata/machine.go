package metadata

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage"
)

// Machine is the metadata state machine and implements raft.Machine. It is not safe for concurrent
// use, but its images may be shared freely.
//
// Every node applies every command, and during an upgrade the nodes run different builds. A result
// must therefore not depend on the clock or on local settings, and a changed rule requires a new
// feature level (ADR 14). The proposer's image can be outdated, so commands are validated again
// when they are applied. A rejection is an ordinary result, which all nodes compute identically. In
// contrast, a command that this build cannot interpret is an error, because skipping it would make
// the image diverge.
type Machine struct {
	image *Image
	// ownsTopicMaps is set if no image that Image has returned shares image.Topics and image.ByID.
	ownsTopicMaps bool
}

// NewMachine returns an empty state machine with no node-local configuration.
func NewMachine() *Machine { return NewMachineForNode(LocalConfig{Node: DefaultNode}) }

// NewMachineForNode returns an empty state machine whose images resolve settings for the given
// node.
func NewMachineForNode(l LocalConfig) *Machine { return &Machine{image: emptyImage(l)} }

func emptyImage(l LocalConfig) *Image {
	i := &Image{
		Nodes:               map[NodeID]*Node{},
		Topics:              map[string]*Topic{},
		ByID:                map[TopicID]*Topic{},
		RaftGroups:          map[storage.RaftGroupID]RaftGroupRef{},
		RetiredIncarnations: map[NodeID][]uint64{},
		NodeConfigs:         map[NodeID]map[string]string{},
		NextRaftGroup:       FirstRaftGroup,
		NextReplica:         FirstReplica,
		local:               l,
	}
	i.resolveAllSettings()
	return i
}

// Image returns the image as of the last applied entry.
func (m *Machine) Image() *Image {
	m.ownsTopicMaps = false
	return m.image
}

// Append implements raft.Machine. It is a no-op because only committed entries affect the image.
func (m *Machine) Append(uint64, uint64, []byte) error { return nil }

// Apply implements raft.Machine. The result is a Result.
func (m *Machine) Apply(index, _ uint64, data []byte) (any, error) {
	if data == nil {
		m.image = m.image.cloneAt(index)
		return Result{Index: index}, nil
	}

	c, err := Decode(data)
	if err != nil {
		return nil, err
	}
	if c.UpdateFeatures != nil {
		if err := m.image.checkUnknownFeatures(c.UpdateFeatures); err != nil {
			return nil, err
		}
	}

	if c.AlterConfigs != nil && c.AlterConfigs.Topic != nil {
		m.unshareTopicMaps()
	}

	// The command modifies a copy. A rejection can follow partial changes, so it discards the copy
	// and advances only the index.
	next := m.image.cloneAt(index)
	result := Result{Index: index}
	rejection := c.operation().apply(next, &result)
	if rejection == nil {
		rejection = c.chargeCaller(m.image, next)
	}
	if rejection != nil {
		next = m.image.cloneAt(index)
		result = Result{Index: index, Err: rejection}
	}

	// A settings change moves no replica, and a request can contain thousands of them.
	if c.AlterConfigs == nil {
		next.updateNewcomers()
	}

	// The update was validated against the registrations, which need not describe this build, for
	// example after a downgrade.
	if next.LevelsAt != m.image.LevelsAt {
		if err := next.checkBuildCompatible(); err != nil {
			return nil, err
		}
	}

	m.image = next
	return result, nil
}

// unshareTopicMaps lets a settings change replace its topic in place. A request for many topics
// has one command per topic, and those that commit together then share one copy of the maps.
func (m *Machine) unshareTopicMaps() {
	if m.ownsTopicMaps {
		return
	}

	m.image = m.image.cloneAt(m.image.Index)
	m.image.cloneTopicMaps()
	m.ownsTopicMaps = true
}

// cloneAt returns a shallow copy of the image with the given index.
func (i *Image) cloneAt(index uint64) *Image {
	next := *i
	next.Index = index
	return &next
}

// Snapshot implements raft.Machine.
func (m *Machine) Snapshot() []byte {
	i := m.image
	s := snapshot{
		Index:               i.Index,
		ClusterID:           i.ClusterID,
		Meta:                i.Meta,
		RetiredIncarnations: i.RetiredIncarnations,
		NodeConfigs:         i.NodeConfigs,
		NextRaftGroup:       uint64(i.NextRaftGroup),
		NextReplica:         uint64(i.NextReplica),
		NextProducerID:      i.NextProducerID,
		Levels:              i.Levels,
		LevelsAt:            i.LevelsAt,
		Recoveries:          i.Recoveries,
		ACLs:                i.ACLs.All(),
		Quotas:              i.Quotas.All(),
		Credentials:         i.sortedCredentials(),
		UserSecret:          i.UserSecret,
		GroupConfigs:        i.GroupConfigs,
		GroupOwners:         i.GroupOwners,
		Tokens:              i.sortedTokens(),
		ClientMetrics:       i.ClientMetrics,
		Mirrors:             i.Mirrors,
		Bucket:              i.Bucket,
		Unknown:             i.Unknown,
	}

	for _, n := range slices.Sorted(maps.Keys(i.Nodes)) {
		s.Nodes = append(s.Nodes, i.Nodes[n])
	}
	s.Topics = slices.SortedFunc(maps.Values(i.Topics), func(a, b *Topic) int {
		return strings.Compare(a.Name, b.Name)
	})

	body, err := Marshal(s)
	if err != nil {
		panic(fmt.Sprintf("metadata: encode image: %v", err)) // unreachable for plain values
	}
	return append([]byte{snapshotVersion}, body...)
}

// Restore implements raft.Machine.
func (m *Machine) Restore(b []byte) error {
	if b == nil {
		m.image = emptyImage(m.image.local)
		return nil
	}

	if len(b) == 0 || b[0] != snapshotVersion {
		return storage.UpgradeRequiredError("metadata: unsupported snapshot version: upgrade this node")
	}
	var s snapshot
	if err := Unmarshal(b[1:], &s); err != nil {
		return fmt.Errorf("metadata: decode a snapshot: %w", err)
	}

	i := s.toImage(m.image.local)
	if err := i.checkBuildCompatible(); err != nil {
		return err
	}

	m.image = i
	return nil
}

func (s *snapshot) toImage(l LocalConfig) *Image {
	i := emptyImage(l)
	i.Index = s.Index
	i.ClusterID = s.ClusterID
	i.NextRaftGroup = storage.RaftGroupID(s.NextRaftGroup)
	i.NextReplica = storage.ReplicaID(s.NextReplica)
	i.NextProducerID = s.NextProducerID
	i.Meta = s.Meta
	i.Levels = s.Levels
	i.LevelsAt = s.LevelsAt
	i.Recoveries = s.Recoveries
	i.Unknown = s.Unknown
	i.ACLs = i.ACLs.withChanges(s.ACLs, nil)
	i.Quotas = newQuotas(s.Quotas)

	for _, c := range s.Credentials {
		if i.Credentials == nil {
			i.Credentials = make(map[CredentialKey]Credential, len(s.Credentials))
		}
		i.Credentials[CredentialKey{User: c.User, Mechanism: c.Mechanism}] = c
	}

	i.GroupConfigs = s.GroupConfigs
	i.ClientMetrics = s.ClientMetrics
	i.UserSecret = s.UserSecret
	i.GroupOwners = s.GroupOwners
	i.Tokens = indexTokens(s.Tokens)
	i.Mirrors = s.Mirrors
	i.Bucket = s.Bucket

	if s.RetiredIncarnations != nil {
		i.RetiredIncarnations = s.RetiredIncarnations
	}
	if s.NodeConfigs != nil {
		i.NodeConfigs = s.NodeConfigs
	}

	i.nodeValues = parseConfigs(configdef.Broker, i.NodeConfigs)
	i.groupValues = parseConfigs(configdef.Group, i.GroupConfigs)

	for _, n := range s.Nodes {
		i.Nodes[n.ID] = n
	}
	for _, t := range s.Topics {
		i.putTopic(t)
		for _, p := range t.Partitions {
			i.RaftGroups[p.RaftGroup] = RaftGroupRef{Topic: t.Name, Partition: p.Index}
		}
	}

	i.resolveAllSettings()
	return i
}
