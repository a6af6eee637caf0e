package assignor

import (
	"cmp"
	"container/heap"
	"slices"
)

// rounds bounds how often all topics are balanced in turn. Members whose interests overlap without
// being equal may need several; each about halves what is uneven.
const rounds = 16

// balance hands out what is free and moves partitions between members of different interests until
// nobody has two more than somebody else who could read one of them.
func (g Group) balance(kept [][]Partition, free []Partition) [][]Partition {
	b := newBalancer(g, kept)
	order := b.order(g)
	slices.SortStableFunc(free, func(x, y Partition) int {
		return cmp.Or(cmp.Compare(order[x.Topic], order[y.Topic]), cmp.Compare(x.Index, y.Index))
	})
	for len(free) > 0 {
		topic, n := free[0].Topic, 0
		least := b.least(topic)
		for ; n < len(free) && free[n].Topic == topic; n++ {
			b.give(b.first(least), free[n])
			heap.Fix(least, 0)
		}
		free = free[n:]
	}
	b.even(order)
	return b.result()
}

// balancer is an assignment that is being balanced. Of the members of a class the one that has
// least stands for all: it is the first of the class's queue.
type balancer struct {
	owned   []map[int][]int32 // by topic and member
	loads   []int             // how many partitions each member has
	classes []class
	of      []int    // the class of each member
	queues  []*queue // of each class: who has least first
	readers [][]int  // classes, by topic
	// where members and classes are in the queues of one topic, which is balanced at a time
	places, owners []int
}

func newBalancer(g Group, kept [][]Partition) *balancer {
	b := &balancer{owned: make([]map[int][]int32, len(g.Topics)), loads: make([]int, len(kept)), classes: g.classes(), of: make([]int, len(kept)), owners: make([]int, len(kept))}
	b.readers, b.places = g.readers(b.classes), make([]int, len(b.classes))
	for m, partitions := range kept {
		b.loads[m] = len(partitions)
		for _, p := range partitions {
			b.own(m, p)
		}
	}
	at := make([]int, len(kept))
	for i, c := range b.classes {
		for _, m := range c.members {
			b.of[m] = i
		}
		b.queues = append(b.queues, newQueue(slices.Clone(c.members), at, b.hasLess))
	}
	return b
}

// hasLess reports whether a member has less than another one, or comes first of two with as much.
func (b *balancer) hasLess(x, y int) bool {
	return cmp.Or(cmp.Compare(b.loads[x], b.loads[y]), cmp.Compare(x, y)) < 0
}

func (b *balancer) own(m int, p Partition) {
	if b.owned[p.Topic] == nil {
		b.owned[p.Topic] = make(map[int][]int32)
	}
	b.owned[p.Topic][m] = append(b.owned[p.Topic][m], p.Index)
}

// give gives a partition to a member.
func (b *balancer) give(m int, p Partition) {
	b.own(m, p)
	b.load(m, 1)
}

// take takes the last partition of a topic from a member.
func (b *balancer) take(m, topic int) Partition {
	has := b.owned[topic][m]
	last := len(has) - 1
	if b.owned[topic][m] = has[:last]; last == 0 {
		delete(b.owned[topic], m)
	}
	b.load(m, -1)
	return Partition{topic, has[last]}
}

func (b *balancer) load(m, more int) {
	b.loads[m] += more
	b.queues[b.of[m]].fix(m)
}

// least queues the classes that read a topic by who has least of each.
func (b *balancer) least(topic int) *queue {
	return newQueue(slices.Clone(b.readers[topic]), b.places, func(x, y int) bool {
		return b.hasLess(b.queues[x].of[0], b.queues[y].of[0])
	})
}

// first is the member that has least of all in a queue of classes.
func (b *balancer) first(classes *queue) int { return b.queues[classes.of[0]].of[0] }

// order returns the place of each topic in which they are handed out: first those with most
// partitions for each reader, as these leave the least choice.
func (b *balancer) order(g Group) []int {
	topics, readers := make([]int, len(g.Topics)), make([]int, len(g.Topics))
	for t := range topics {
		topics[t] = t
		for _, c := range b.readers[t] {
			readers[t] += len(b.classes[c].members)
		}
	}
	slices.SortStableFunc(topics, func(x, y int) int {
		// partitions a reader, without dividing
		more := int64(g.Topics[y])*int64(readers[x]) - int64(g.Topics[x])*int64(readers[y])
		return cmp.Or(cmp.Compare(more, 0), readers[x]-readers[y])
	})
	places := make([]int, len(topics))
	for place, t := range topics {
		places[t] = place
	}
	return places
}

// even moves partitions, topic by topic, until a whole round moves none.
func (b *balancer) even(order []int) {
	topics := make([]int, len(order))
	for t, place := range order {
		topics[place] = t
	}
	for range rounds {
		moved := false
		for _, t := range topics {
			moved = b.evenTopic(t) || moved
		}
		if !moved {
			return
		}
	}
}

// uneven reports whether somebody has partitions of a topic to give up, and two more than another
// reader of it.
func (b *balancer) uneven(topic int) bool {
	most := 0
	for m := range b.owned[topic] {
		most = max(most, b.loads[m])
	}
	return slices.ContainsFunc(b.readers[topic], func(c int) bool { return most-b.loads[b.queues[c].of[0]] > 1 })
}

// evenTopic moves partitions of one topic from those who have most to those who have least. Who
// gets some does not give them up again: nobody has two less than he then has.
func (b *balancer) evenTopic(topic int) (moved bool) {
	if !b.uneven(topic) {
		return false
	}
	var owners []int
	for m := range b.owned[topic] {
		owners = append(owners, m)
	}
	least := b.least(topic)
	most := newQueue(owners, b.owners, func(x, y int) bool {
		return cmp.Or(cmp.Compare(b.loads[y], b.loads[x]), cmp.Compare(x, y)) < 0
	})
	for most.Len() > 0 {
		from, to := most.of[0], b.first(least)
		if b.loads[from]-b.loads[to] <= 1 {
			break
		}
		p := b.take(from, topic)
		least.fix(b.of[from])
		if heap.Fix(most, 0); len(b.owned[topic][from]) == 0 {
			heap.Remove(most, b.owners[from])
		}
		b.give(to, p)
		least.fix(b.of[to])
		most.fix(to)
		moved = true
	}
	return moved
}

func (b *balancer) result() [][]Partition {
	all := make([][]Partition, len(b.loads))
	for t, members := range b.owned {
		for m, partitions := range members {
			for _, p := range partitions {
				all[m] = append(all[m], Partition{t, p})
			}
		}
	}
	return all
}

// queue is a heap of members or classes.
type queue struct {
	of     []int
	at     []int // where in of each is; queues that have none in common may share it
	before func(x, y int) bool
}

func newQueue(of, at []int, before func(x, y int) bool) *queue {
	q := &queue{of, at, before}
	for i, x := range of {
		at[x] = i
	}
	heap.Init(q)
	return q
}

// fix finds the new place of one that may be in the queue.
func (q *queue) fix(x int) {
	if i := q.at[x]; i < len(q.of) && q.of[i] == x {
		heap.Fix(q, i)
	}
}

// Len, Less, Swap, Push and Pop implement heap.Interface; nothing comes.
func (q *queue) Len() int           { return len(q.of) }
func (q *queue) Less(i, j int) bool { return q.before(q.of[i], q.of[j]) }
func (q *queue) Swap(i, j int) {
	q.of[i], q.of[j] = q.of[j], q.of[i]
	q.at[q.of[i]], q.at[q.of[j]] = i, j
}
func (q *queue) Push(any) {}
func (q *queue) Pop() any {
	q.of = q.of[:len(q.of)-1]
	return nil
}
