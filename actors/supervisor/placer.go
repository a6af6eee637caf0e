package supervisor

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// MaxPartitionsPerRequest is the maximum value of Request.Partitions.
const MaxPartitionsPerRequest = 10_000

// Request describes replicas for which the supervisor must choose nodes. Exactly one of the pointers is set.
// Nodes exchange it as JSON, so its field names are part of the wire format.
type Request struct {
	// CreateTopic and CreatePartitions are commands without a Placement. The supervisor adds a placement for
	// Partitions partitions with ReplicationFactor voters each.
	CreateTopic       *metadata.CreateTopic      `json:"CreateTopic,omitempty"`
	CreatePartitions  *metadata.CreatePartitions `json:"CreatePartitions,omitempty"`
	Partitions        int                        `json:"Partitions,omitempty"`
	ReplicationFactor int                        `json:"ReplicationFactor,omitempty"`
	// Raised tells the requesting node to log that CreateTopic has three target voters instead of two.
	Raised bool `json:"-"`

	ReadReplicas *ReadReplicas `json:"ReadReplicas,omitempty"`
	Resize       *Resize       `json:"Resize,omitempty"`

	// RecreatePartition is a command without Nodes.
	RecreatePartition *metadata.RecreatePartition `json:"RecreatePartition,omitempty"`
}

// ReadReplicas sets the number of read replicas of an existing partition.
type ReadReplicas struct {
	RaftGroup storage.RaftGroupID `json:"RaftGroup"`
	Count     int                 `json:"Count"`
}

// ReadReplicaRequests returns a request for each partition of t that does not have count read replicas. It returns
// an error and no requests if the cluster has too few nodes for any partition.
func ReadReplicaRequests(image *metadata.Image, t *metadata.Topic, count int) ([]Request, error) {
	// This is a dry run: the chosen nodes are discarded.
	changes, err := planReadReplicas(image, func(metadata.NodeID) bool { return true }, t, count)
	if err != nil {
		return nil, err
	}

	requests := make([]Request, len(changes))
	for i, c := range changes {
		requests[i].ReadReplicas = &ReadReplicas{RaftGroup: c.RaftGroup, Count: count}
	}
	return requests, nil
}

// Placer converts requests to metadata commands. It reserves the replicas of each command until Release is called,
// so that it balances a new request against both the metadata image and the uncommitted commands.
// From the image alone, concurrent requests would all select the same least loaded node (ADR 15).
//
// The zero value is ready to use. A Placer is not safe for concurrent use.
type Placer struct {
	reserved []*metadata.Command // in placement order
	counts   imageCounts         // without the reservations

	// load caches the replica counts of image plus the reservations. A nil image invalidates the cache.
	image   *metadata.Image
	load    *clusterLoad
	counted map[target]bool // targets of the reservations included in load
}

// target identifies the object that a command creates or modifies. Of several concurrent commands with the same
// target, only the first succeeds.
type target struct {
	name      string
	topic     metadata.TopicID
	raftGroup storage.RaftGroupID
}

// Place returns the command for r and reserves its replicas. It selects a node for which preferred returns false only
// if too few other nodes exist. The caller must not modify the command, and must pass it to Release.
func (p *Placer) Place(
	image *metadata.Image, preferred func(metadata.NodeID) bool, r Request,
) (*metadata.Command, error) {
	p.refresh(image, preferred)
	c, err := p.load.buildCommand(image, r)
	if err != nil {
		p.image = nil // load may include a partial placement
		return nil, err
	}

	p.reserved = append(p.reserved, c)
	counted := p.markCounted(c)
	if !counted {
		p.image = nil // load includes a command that will be rejected
	}
	return c, nil
}

// Release removes the reservation for c. Call it after c has failed or the metadata image includes it.
func (p *Placer) Release(c *metadata.Command) {
	p.reserved = slices.DeleteFunc(p.reserved, func(other *metadata.Command) bool { return other == c })
	if p.image == nil {
		return
	}

	// If the cached image lacks c, the cached load may count its reservation, which is wrong if c
	// has failed.
	if _, pending := pendingTarget(p.image, c); pending || len(p.reserved) == 0 {
		p.image = nil
	}
}

// refresh updates the cached load.
func (p *Placer) refresh(image *metadata.Image, preferred func(metadata.NodeID) bool) {
	if p.image == image {
		for _, b := range p.load.nodes {
			b.usable = preferred(b.node)
		}
		return
	}

	p.image = image
	p.load = p.counts.loadOf(image, preferred)
	p.counted = make(map[target]bool)
	for _, c := range p.reserved {
		counted := p.markCounted(c)
		if counted {
			p.load.addCommand(image, c)
		}
	}
}

// markCounted records that load includes c. It returns false if c must not be counted, because the image or an
// earlier reservation already includes its target.
func (p *Placer) markCounted(c *metadata.Command) bool {
	t, pending := pendingTarget(p.image, c)
	if !pending || p.counted[t] {
		return false
	}

	p.counted[t] = true
	return true
}

// pendingTarget returns the target of c and reports whether c can still be applied to image.
func pendingTarget(image *metadata.Image, c *metadata.Command) (object target, pending bool) {
	switch {
	case c.CreateTopic != nil:
		return target{name: c.CreateTopic.Name}, image.Topics[c.CreateTopic.Name] == nil
	case c.CreatePartitions != nil:
		t := image.ByID[c.CreatePartitions.ID]
		return target{topic: c.CreatePartitions.ID}, t != nil && len(t.Partitions) == c.CreatePartitions.From
	case c.RecreatePartition != nil:
		lost := c.RecreatePartition.RaftGroup
		return target{raftGroup: lost}, image.RaftGroup(lost) != nil
	default:
		p := image.RaftGroup(c.AlterReplicas.RaftGroup)
		pending = p != nil && slices.Equal(p.ReplicaIDs(), c.AlterReplicas.ExpectedReplicas)
		return target{raftGroup: c.AlterReplicas.RaftGroup}, pending
	}
}

// buildCommand selects the nodes for r and adds the new replicas to l.
func (l *clusterLoad) buildCommand(image *metadata.Image, r Request) (*metadata.Command, error) {
	var err error
	switch {
	case r.CreateTopic != nil:
		c := *r.CreateTopic
		c.Placement, err = l.placePartitions(r.Partitions, r.ReplicationFactor, image.LeaderRacks(c.Configs))
		return &metadata.Command{CreateTopic: &c}, err
	case r.CreatePartitions != nil:
		c := *r.CreatePartitions
		var existing []*metadata.Partition
		var leaderRacks metadata.LeaderRacks
		if t := image.ByID[c.ID]; t != nil {
			existing = t.Partitions
			leaderRacks = image.LeaderRacks(t.Configs)
		}
		c.Placement, err = l.placePartitions(r.Partitions, r.ReplicationFactor, leaderRacks, existing...)
		return &metadata.Command{CreatePartitions: &c}, err
	case r.ReadReplicas != nil:
		p := image.RaftGroup(r.ReadReplicas.RaftGroup)
		if p == nil {
			return nil, protocol.Errorf(kerr.UnknownTopicOrPartition, "cannot place read replicas: topic was deleted")
		}

		c := metadata.AlterReplicas{RaftGroup: p.RaftGroup, ExpectedReplicas: p.ReplicaIDs()}
		c.Targets, _, err = l.placeReadReplicas(image, p, r.ReadReplicas.Count)
		return &metadata.Command{AlterReplicas: &c}, err
	case r.Resize != nil:
		c, err := l.placeResized(image, r.Resize)
		return &metadata.Command{AlterReplicas: c}, err
	case r.RecreatePartition != nil:
		c := *r.RecreatePartition
		c.Nodes, err = l.placeRecreated(image, image.RaftGroup(c.RaftGroup))
		return &metadata.Command{RecreatePartition: &c}, err
	}
	return nil, protocol.Errorf(kerr.InvalidRequest, "unsupported placement request; upgrade the metadata leader")
}

// placeRecreated selects the voters that replace a lost partition. It retains the assignment if all of
// its nodes can accept a replica. lost is nil if the command will have no effect.
func (l *clusterLoad) placeRecreated(image *metadata.Image, lost *metadata.Partition) ([]metadata.NodeID, error) {
	if lost == nil || lost.RaftGroup == metadata.MetaRaftGroup {
		return nil, nil
	}

	var retained []metadata.NodeID
	for _, r := range lost.Replicas {
		if r.Role == metadata.Voter && l.byNode[r.Node] != nil {
			retained = append(retained, r.Node)
		}
	}
	if len(retained) == lost.ReplicationFactor() {
		return retained, nil
	}

	voters := max(min(lost.ReplicationFactor(), len(l.nodes)), 1)
	placement, err := l.placePartitions(1, voters, image.LeaderRacksOf(lost), image.Topics[lost.Topic].Partitions...)
	if err != nil {
		return nil, err
	}
	return placement[0], nil
}

// addCommand adds the new replicas of a pending command to l.
func (l *clusterLoad) addCommand(image *metadata.Image, c *metadata.Command) {
	switch {
	case c.CreateTopic != nil:
		l.addPartitions(c.CreateTopic.Placement)
	case c.CreatePartitions != nil:
		l.addPartitions(c.CreatePartitions.Placement)
	case c.RecreatePartition != nil:
		l.addPartitions([][]metadata.NodeID{c.RecreatePartition.Nodes})
	default:
		p := image.RaftGroup(c.AlterReplicas.RaftGroup)
		for _, t := range c.AlterReplicas.Targets {
			exists := slices.ContainsFunc(p.Replicas, func(r metadata.Replica) bool { return r.Node == t.Node })
			if node := l.byNode[t.Node]; node != nil && !exists {
				node.replicas++
				l.replicasOfTopic(image, p.Topic)[t.Node]++
			}
		}
	}
}

// addPartitions adds partitions to l. Each slice lists the nodes of one partition, preferred leader first.
func (l *clusterLoad) addPartitions(placement [][]metadata.NodeID) {
	for _, nodes := range placement {
		l.countFollowers(nodes, 1)
		for i, id := range nodes {
			if node := l.byNode[id]; node != nil {
				node.replicas++
				if i == 0 {
					node.leaders++
				}
			}
		}
	}
}
