package assignor

import (
	"cmp"
	"container/heap"
	"slices"
)

// maxBalanceRounds limits the passes over all topics. Overlapping subscriptions may need several
// passes, each of which roughly halves the imbalance.
const maxBalanceRounds = 16

// balanceHeterogeneous balances members with different subscriptions. It assigns unowned
// partitions, then moves partitions whose owner has at least two more than another subscriber.
func (g Group) balanceHeterogeneous(assigned [][]Partition, unassigned []Partition) [][]Partition {
	b := newBalancer(g, assigned)
	order := b.topicRanks(g)
	slices.SortStableFunc(unassigned, func(x, y Partition) int {
		return cmp.Or(cmp.Compare(order[x.Topic], order[y.Topic]), cmp.Compare(x.Index, y.Index))
	})

	for len(unassigned) > 0 {
		topic := unassigned[0].Topic
		n := 0
		leastLoaded := b.classesByLoad(topic)
		for ; n < len(unassigned) && unassigned[n].Topic == topic; n++ {
			b.assignPartition(b.leastLoadedMember(leastLoaded), unassigned[n])
			heap.Fix(leastLoaded, 0)
		}
		unassigned = unassigned[n:]
	}

	b.rebalanceAll(order)
	return b.result()
}

// balancer holds an assignment in progress. Each subscription class is represented by its least
// loaded member, the root of its heap.
type balancer struct {
	owned          []map[int][]int32 // by topic and member
	loads          []int             // partition count by member
	classes        []subscriptionClass
	classOf        []int          // the class of each member
	queues         []*indexedHeap // members of each class, least loaded first
	classesByTopic [][]int        // subscribing classes
	// Scratch position indexes for the heaps of the topic being balanced.
	classPositions, ownerPositions []int
}

func newBalancer(g Group, assigned [][]Partition) *balancer {
	b := &balancer{
		owned:          make([]map[int][]int32, len(g.Topics)),
		loads:          make([]int, len(assigned)),
		classes:        g.subscriptionClasses(),
		classOf:        make([]int, len(assigned)),
		ownerPositions: make([]int, len(assigned)),
	}
	b.classesByTopic = g.classesByTopic(b.classes)
	b.classPositions = make([]int, len(b.classes))

	for m, partitions := range assigned {
		b.loads[m] = len(partitions)
		for _, p := range partitions {
			b.recordOwner(m, p)
		}
	}

	positions := make([]int, len(assigned))
	for i, c := range b.classes {
		for _, m := range c.members {
			b.classOf[m] = i
		}
		b.queues = append(b.queues, newIndexedHeap(slices.Clone(c.members), positions, b.isLessLoaded))
	}
	return b
}

// isLessLoaded orders members by partition count, then by index.
func (b *balancer) isLessLoaded(x, y int) bool {
	return cmp.Or(cmp.Compare(b.loads[x], b.loads[y]), cmp.Compare(x, y)) < 0
}

func (b *balancer) recordOwner(m int, p Partition) {
	if b.owned[p.Topic] == nil {
		b.owned[p.Topic] = make(map[int][]int32)
	}
	b.owned[p.Topic][m] = append(b.owned[p.Topic][m], p.Index)
}

// assignPartition assigns p to member m and updates its load.
func (b *balancer) assignPartition(m int, p Partition) {
	b.recordOwner(m, p)
	b.adjustLoad(m, 1)
}

// revokePartition removes and returns member m's last partition of topic.
func (b *balancer) revokePartition(m, topic int) Partition {
	owned := b.owned[topic][m]
	last := len(owned) - 1
	b.owned[topic][m] = owned[:last]
	if last == 0 {
		delete(b.owned[topic], m)
	}

	b.adjustLoad(m, -1)
	return Partition{Topic: topic, Index: owned[last]}
}

func (b *balancer) adjustLoad(m, delta int) {
	b.loads[m] += delta
	b.queues[b.classOf[m]].fix(m)
}

// classesByLoad returns a heap of the topic's subscribing classes, ordered by their least loaded
// members.
func (b *balancer) classesByLoad(topic int) *indexedHeap {
	return newIndexedHeap(slices.Clone(b.classesByTopic[topic]), b.classPositions, func(x, y int) bool {
		return b.isLessLoaded(b.queues[x].items[0], b.queues[y].items[0])
	})
}

// leastLoadedMember returns the least loaded member in a heap of classes.
func (b *balancer) leastLoadedMember(classes *indexedHeap) int {
	return b.queues[classes.items[0]].items[0]
}

// topicRanks returns each topic's position in assignment order. Topics with the most partitions per
// subscriber come first because they are the most constrained.
func (b *balancer) topicRanks(g Group) []int {
	topics := make([]int, len(g.Topics))
	subscribers := make([]int, len(g.Topics))
	for t := range topics {
		topics[t] = t
		for _, c := range b.classesByTopic[t] {
			subscribers[t] += len(b.classes[c].members)
		}
	}

	slices.SortStableFunc(topics, func(x, y int) int {
		// Cross-multiply to compare partitions per subscriber.
		delta := int64(g.Topics[y])*int64(subscribers[x]) - int64(g.Topics[x])*int64(subscribers[y])
		return cmp.Or(cmp.Compare(delta, 0), subscribers[x]-subscribers[y])
	})

	ranks := make([]int, len(topics))
	for rank, t := range topics {
		ranks[t] = rank
	}
	return ranks
}

// rebalanceAll rebalances each topic until a pass makes no change or maxBalanceRounds is reached.
func (b *balancer) rebalanceAll(order []int) {
	topics := make([]int, len(order))
	for t, rank := range order {
		topics[rank] = t
	}

	for range maxBalanceRounds {
		moved := false
		for _, t := range topics {
			moved = b.rebalanceTopic(t) || moved
		}
		if !moved {
			return
		}
	}
}

// isUnbalanced reports whether an owner of topic has at least two more partitions in total than
// another subscriber.
func (b *balancer) isUnbalanced(topic int) bool {
	maxLoad := 0
	for m := range b.owned[topic] {
		maxLoad = max(maxLoad, b.loads[m])
	}

	return slices.ContainsFunc(b.classesByTopic[topic], func(c int) bool {
		return maxLoad-b.loads[b.queues[c].items[0]] > 1
	})
}

// rebalanceTopic moves partitions of topic from the most loaded owners to the least loaded
// subscribers. A recipient never becomes a donor, because its load stays within one of the minimum.
func (b *balancer) rebalanceTopic(topic int) (moved bool) {
	if !b.isUnbalanced(topic) {
		return false
	}

	var owners []int
	for m := range b.owned[topic] {
		owners = append(owners, m)
	}
	leastLoaded := b.classesByLoad(topic)
	mostLoaded := newIndexedHeap(owners, b.ownerPositions, func(x, y int) bool {
		return cmp.Or(cmp.Compare(b.loads[y], b.loads[x]), cmp.Compare(x, y)) < 0
	})

	for mostLoaded.Len() > 0 {
		from, to := mostLoaded.items[0], b.leastLoadedMember(leastLoaded)
		if b.loads[from]-b.loads[to] <= 1 {
			break
		}

		p := b.revokePartition(from, topic)
		leastLoaded.fix(b.classOf[from])
		heap.Fix(mostLoaded, 0)
		if len(b.owned[topic][from]) == 0 {
			heap.Remove(mostLoaded, b.ownerPositions[from])
		}

		b.assignPartition(to, p)
		leastLoaded.fix(b.classOf[to])
		mostLoaded.fix(to)
		moved = true
	}
	return moved
}

func (b *balancer) result() [][]Partition {
	all := make([][]Partition, len(b.loads))
	for t, members := range b.owned {
		for m, partitions := range members {
			for _, p := range partitions {
				all[m] = append(all[m], Partition{Topic: t, Index: p})
			}
		}
	}
	return all
}

// indexedHeap is a heap of member or class indexes that tracks each item's position.
type indexedHeap struct {
	items     []int
	positions []int // position of each item; disjoint heaps may share this slice
	less      func(x, y int) bool
}

func newIndexedHeap(items, positions []int, less func(x, y int) bool) *indexedHeap {
	q := &indexedHeap{items: items, positions: positions, less: less}
	for i, x := range items {
		positions[x] = i
	}
	heap.Init(q)
	return q
}

// fix restores heap order after the priority of x changes. It ignores absent items.
func (h *indexedHeap) fix(x int) {
	if i := h.positions[x]; i < len(h.items) && h.items[i] == x {
		heap.Fix(h, i)
	}
}

// Len, Less, Swap, Push and Pop implement heap.Interface. Push is never used.
func (h *indexedHeap) Len() int           { return len(h.items) }
func (h *indexedHeap) Less(i, j int) bool { return h.less(h.items[i], h.items[j]) }
func (h *indexedHeap) Swap(i, j int) {
	h.items[i], h.items[j] = h.items[j], h.items[i]
	h.positions[h.items[i]] = i
	h.positions[h.items[j]] = j
}
func (h *indexedHeap) Push(any) {}
func (h *indexedHeap) Pop() any {
	h.items = h.items[:len(h.items)-1]
	return nil
}
