package opsplan

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"
)

// Operation is one step of a plan. The cluster must stabilize after it.
type Operation struct {
	Kind string
	Node int // target node
	// Duration is the length of the outage, or the delay before cancellation.
	Duration  time.Duration
	Replicas  []int // reassign: target nodes
	Partition int32 // reassign: partition index
	Readers   int   // readers: read-only replicas per partition
}

// String describes the operation and its parameters.
func (o Operation) String() string {
	switch {
	case o.Kind == "reassign":
		return fmt.Sprintf("reassign partition %d to nodes %s", o.Partition, strings.Trim(fmt.Sprint(o.Replicas), "[]"))
	case o.Kind == "readers":
		return fmt.Sprintf("readers: %d per partition", o.Readers)
	case o.Duration > 0:
		return fmt.Sprintf("%s node %d for %s", o.Kind, o.Node, o.Duration.Round(time.Millisecond))
	}
	return fmt.Sprintf("%s node %d", o.Kind, o.Node)
}

// Kind describes an operation type.
type Kind struct {
	Name, Help    string
	simulatorOnly bool // not supported on real processes
}

// Kinds lists all operation types.
var Kinds = []Kind{
	{Name: "join", Help: "add a node, up to five nodes"},
	{Name: "decommission", Help: "drain and remove a node, down to three nodes"},
	{Name: "kill", Help: "send SIGKILL and restart after a delay"},
	{Name: "restart", Help: "check that a node is safe to stop, send SIGTERM and restart it"},
	{Name: "partition", Help: "temporarily isolate a node from all peers"},
	{Name: "maintenance", Help: "toggle maintenance mode on a node"},
	{Name: "reassign", Help: "reassign a partition through the Kafka API"},
	{Name: "cancel", Help: "start draining a node, then cancel the drain", simulatorOnly: true},
	{Name: "lose", Help: "fail a node permanently and decommission it", simulatorOnly: true},
	{Name: "replace", Help: "declare a disk lost and restart the node with an empty disk", simulatorOnly: true},
	{Name: "readers", Help: "toggle read-only replicas on a topic", simulatorOnly: true},
}

// Names returns the names of all operation types.
func Names() []string { return filterKindNames(func(Kind) bool { return true }) }

// ProcessKindNames returns the operation types supported on real processes.
func ProcessKindNames() []string {
	return filterKindNames(func(k Kind) bool { return !k.simulatorOnly })
}

func filterKindNames(include func(Kind) bool) (names []string) {
	for _, k := range Kinds {
		if include(k) {
			names = append(names, k.Name)
		}
	}
	return names
}

// Limits on the cluster size during a plan.
const (
	MinNodes = 3
	MaxNodes = 5
)

// Cluster is the planner's model of the cluster after the preceding operations.
type Cluster struct {
	Members    []int // at least MinNodes
	Partitions int   // partition count of the test topic
	Replicas   int   // voters per partition

	nextNodeID      int // assigned by the next join
	maintenanceNode int // -1 if no node is in maintenance
	readers         int // read-only replicas per partition
}

// Plan generates n operations, each valid after its predecessors complete.
func Plan(r *rand.Rand, c Cluster, n int, kinds []string) (ops []Operation) {
	c.Members = slices.Clone(c.Members)
	c.nextNodeID = slices.Max(c.Members) + 1
	c.maintenanceNode = -1

	for len(ops) < n {
		kind := kinds[r.IntN(len(kinds))]
		if op, ok := c.tryOperation(r, kind); ok {
			ops = append(ops, op)
		}
	}
	return ops
}

// tryOperation generates an operation and updates the model. It returns false if the operation is
// currently invalid.
func (c *Cluster) tryOperation(r *rand.Rand, kind string) (Operation, bool) {
	op := Operation{Kind: kind, Node: c.Members[r.IntN(len(c.Members))]}

	switch kind {
	case "join":
		if len(c.Members) >= MaxNodes {
			return op, false
		}
		op.Node = c.nextNodeID
		c.Members = append(c.Members, c.nextNodeID)
		c.nextNodeID++
	case "decommission", "lose":
		if !c.canRemove(op.Node) {
			return op, false
		}
		c.Members = slices.DeleteFunc(c.Members, func(n int) bool { return n == op.Node })
	case "cancel":
		op.Duration = randomDuration(r, 0, 3*time.Second)
		return op, c.canRemove(op.Node)
	case "replace":
		return op, op.Node != c.maintenanceNode
	case "maintenance":
		// At most one node is in maintenance, so the operation ends the current maintenance if
		// there is one.
		if c.maintenanceNode >= 0 {
			op.Node = c.maintenanceNode
			c.maintenanceNode = -1
			break
		}
		c.maintenanceNode = op.Node
	case "readers":
		// A read-only replica needs a node that is not a voter of the partition.
		if c.readers == 0 && len(c.Members) == c.Replicas {
			return op, false
		}
		c.readers = 1 - c.readers
		op.Node = 0
		op.Readers = c.readers
	case "reassign":
		op.Node = 0
		op.Partition = int32(r.IntN(c.Partitions))
		for _, i := range r.Perm(len(c.Members))[:c.Replicas] {
			op.Replicas = append(op.Replicas, c.Members[i])
		}
	case "kill", "partition":
		op.Duration = randomDuration(r, 500*time.Millisecond, 5*time.Second)
	}
	return op, true
}

// canRemove reports whether node n is out of maintenance and enough nodes would remain without it.
func (c *Cluster) canRemove(n int) bool {
	return len(c.Members) > max(MinNodes, c.Replicas+c.readers) && n != c.maintenanceNode
}

func randomDuration(r *rand.Rand, lower, upper time.Duration) time.Duration {
	return lower + time.Duration(r.Int64N(int64(upper-lower)))
}
