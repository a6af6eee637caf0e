package supervisor

import "slices"

// moveCost ranks hops by the disruption that they cause.
type moveCost int

const (
	costNoCopy       moveCost = iota // retargets a planned replica or changes the preferred leader
	costCopyFollower                 // copies a log
	costCopyLeader                   // copies a log and changes the leader
	moveCosts                        // number of costs
)

// resource is a quantity that a balancer distributes: replicas or preferred leaderships.
type resource interface {
	// total returns the load of a node across all topics.
	total(*planNode) int
	// counts returns the load of one topic, by planNode.index.
	counts(*planTopic) []int32
	// cost returns the cost of moving the resource off target i of p, and false if the target does not hold it.
	cost(p *planPartition, i int) (moveCost, bool)
	// excludes reports whether a node can neither give nor receive any of a topic's load. Searches
	// skip such a node, because its low load would otherwise make them examine every partition in
	// every round.
	excludes(*planTopic, *planNode) bool
	// allows reports whether the destination can receive the resource, which the source must hold.
	allows(hop) bool
	apply(hop)
}

// balancer distributes a resource over the usable nodes, first within each topic and then in total. Every chain of
// hops reduces the sum of the squared loads of a topic, or preserves these sums and reduces that of the totals.
// Completed plans therefore cannot oscillate.
//
// Topics come first because they differ in traffic: equal totals alone could leave all leaders of
// the busiest topic on one node (ADR 15).
type balancer struct {
	resource
	plan   *planState
	nodes  []*planNode // usable nodes
	passes []moveCost  // maximum cost of a hop in successive searches
}

// topicBalancer holds the search state of one topic. Its maps are filled on demand.
type topicBalancer struct {
	*balancer // without the nodes that the topic excludes
	topic     *planTopic
	movable   map[source]*candidates[planPartition]
	reachable map[source][]bool // destinations of chains, by planNode.index; cleared after each hop
}

// source identifies the hops that leave a node at a given cost.
type source struct {
	node *planNode
	cost moveCost
}

func (s *planState) newBalancer(r resource, passes ...moveCost) *balancer {
	usable := slices.DeleteFunc(slices.Clone(s.nodes), func(n *planNode) bool { return !n.usable })
	return &balancer{resource: r, plan: s, nodes: usable, passes: passes}
}

// balanceTopics equalizes the load of each topic and returns the search states for balanceTotals.
func (b *balancer) balanceTopics(topics []*planTopic) []*topicBalancer {
	all := make([]*topicBalancer, len(topics))
	for i, topic := range topics {
		t := &topicBalancer{balancer: b.restrictTo(topic), topic: topic}
		t.equalize(t.load, t.edges, t.move)
		all[i] = t
	}
	return all
}

// restrictTo returns a balancer without the nodes that a topic excludes.
func (b *balancer) restrictTo(topic *planTopic) *balancer {
	isExcluded := func(n *planNode) bool { return b.excludes(topic, n) }
	if !slices.ContainsFunc(b.nodes, isExcluded) {
		return b
	}

	restricted := *b
	restricted.nodes = slices.DeleteFunc(slices.Clone(b.nodes), isExcluded)
	return &restricted
}

// isUneven reports whether the loads of two usable nodes differ by more than one.
func (b *balancer) isUneven(load func(*planNode) int) bool {
	if len(b.nodes) == 0 {
		return false
	}

	lowest, highest := load(b.nodes[0]), 0
	for _, n := range b.nodes {
		lowest = min(lowest, load(n))
		highest = max(highest, load(n))
	}
	return highest-lowest > 1
}

func (b *balancer) newSearch(load func(*planNode) int, edge edgeFunc) *pathSearch {
	return &pathSearch{nodes: b.nodes, load: load, edge: edge, visited: make([]bool, len(b.plan.nodes))}
}

// equalize applies chains of hops, cheapest first, until no chain improves the distribution of load.
func (b *balancer) equalize(load func(*planNode) int, edges func(maxCost moveCost) edgeFunc, move func(hop)) {
	for pass := 0; pass < len(b.passes) && b.isUneven(load); {
		path := b.newSearch(load, edges(b.passes[pass])).findImprovement(b.total)
		if path == nil {
			pass++
			continue
		}

		for _, h := range path {
			move(h)
		}

		// Start with the cheapest hops again, because these moves may have made one possible.
		pass = 0
	}
}

// balanceTotals equalizes the totals without unbalancing a topic: it only changes which nodes hold the remainder of
// each topic. It prefers earlier topics.
func (b *balancer) balanceTotals(topics []*topicBalancer) {
	if !b.isUneven(b.total) {
		return
	}

	hosted := make([][moveCosts]candidates[topicBalancer], len(b.plan.nodes))
	enqueue := func(t *topicBalancer) {
		for _, n := range b.nodes {
			if t.load(n) == 0 {
				continue
			}
			for _, cost := range b.passes {
				c := &hosted[n.index][cost]
				c.items = append(c.items, t)
			}
		}
	}

	byTopic := make(map[*planTopic]*topicBalancer, len(topics))
	for _, t := range topics {
		byTopic[t.topic] = t
		enqueue(t)
	}

	edges := func(maxCost moveCost) edgeFunc {
		return func(from, to *planNode) []hop {
			t := hosted[from.index][maxCost].find(to, func(t *topicBalancer) bool {
				return t.load(from) > t.load(to) && t.canReach(source{node: from, cost: maxCost}, to)
			})
			if t == nil {
				return nil
			}

			isDestination := func(n *planNode) bool { return n == to }
			return b.newSearch(t.load, t.edges(maxCost)).findPath(from, isDestination)
		}
	}

	b.equalize(b.total, edges, func(h hop) {
		t := byTopic[h.p.topic]
		t.move(h)
		enqueue(t)
	})
}

func (t *topicBalancer) load(n *planNode) int { return int(t.counts(t.topic)[n.index]) }

// canReach reports whether a chain of the topic's hops, each of at most from.cost, connects two nodes.
func (t *topicBalancer) canReach(from source, to *planNode) bool {
	if t.excludes(t.topic, to) {
		return false
	}

	if t.reachable == nil {
		t.reachable = make(map[source][]bool)
	}

	if t.reachable[from] == nil {
		search := t.newSearch(t.load, t.edges(from.cost))

		// Without a goal, the search visits every reachable node.
		search.findPath(from.node, func(*planNode) bool { return false })
		t.reachable[from] = search.visited
	}
	return t.reachable[from][to.index]
}

// edges returns a function that selects the topic's cheapest hop between two nodes.
func (t *topicBalancer) edges(maxCost moveCost) edgeFunc {
	if t.movable == nil {
		t.movable = make(map[source]*candidates[planPartition])
		for _, p := range t.topic.partitions {
			t.enqueue(p)
		}
	}

	return func(from, to *planNode) []hop {
		for cost := range maxCost + 1 {
			c := t.movable[source{node: from, cost: cost}]
			if c == nil {
				continue
			}

			p := c.find(to, func(p *planPartition) bool {
				current, holds := t.cost(p, p.targetIndex(from.id))
				return holds && current == cost && t.allows(hop{p: p, from: from, to: to})
			})
			if p != nil {
				return []hop{{p: p, from: from, to: to}}
			}
		}
		return nil
	}
}

// enqueue makes later searches consider p with its current targets.
func (t *topicBalancer) enqueue(p *planPartition) {
	for i, target := range p.targets {
		cost, holds := t.cost(p, i)
		if !holds {
			continue
		}

		from := source{node: t.plan.byID[target.Node], cost: cost}
		if t.movable[from] == nil {
			t.movable[from] = new(candidates[planPartition])
		}
		t.movable[from].items = append(t.movable[from].items, p)
	}
}

func (t *topicBalancer) move(h hop) {
	t.apply(h)
	t.enqueue(h.p)
	clear(t.reachable)
}
