package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/actors/supervisor"
)

// clusterView is the cluster at a glance.
type clusterView struct {
	health.Cluster
	Up      int
	Wrong   concerns // what keeps it from being healthy
	Minor   concerns // what is told, and wanted or harmless
	Moving  []supervisor.Moving
	More    int // moves that are not shown
	Planned int
	Left    int64 // bytes of the moves under way
	Rate    int64 // bytes a second
	Nodes   []nodeRow
}

type nodeRow struct {
	health.Node
	This bool
	// Drain is how far it has been emptied; nil if it shall not be.
	Drain *supervisor.Draining
}

// concern is a cause, with its effects by kind.
type concern struct {
	health.Cause
	What, Where string
	Groups      []effects
}

// concerns are as many as a page shows, and how many there are.
type concerns struct {
	Some  []concern
	Count int
	More  int // that are not among Some
}

// shownConcerns is how many a page has: where most of a large cluster is down each partition may
// be one.
const shownConcerns = 100

func (c *concerns) add(cause health.Cause) {
	if c.Count++; c.Count <= shownConcerns {
		c.Some = append(c.Some, concernOf(cause))
	}
	c.More = c.Count - len(c.Some)
}

// effects are those of one kind.
type effects struct {
	What  string
	Count int
	Some  []health.Problem
	More  int
}

// shownEffects is how many effects of a kind a page names.
const shownEffects = 40

// shownMoves is how many moves a page has.
const shownMoves = 50

func (c *Console) clusterPage(ctx context.Context, r *http.Request) (*view, error) {
	if err := c.mayLook(r); err != nil {
		return nil, err
	}
	h := c.options.Node.Health(ctx)
	p := &clusterView{Cluster: h}
	v := &view{Title: "Cluster", Body: p, Live: 5}
	status, err := c.options.Node.Cluster(ctx)
	v.note("moves are not known", err)
	for _, n := range h.Nodes {
		row := nodeRow{Node: n, This: n.ID == c.options.Node.Self()}
		if n.Up {
			p.Up++
		}
		if at := slices.IndexFunc(status.Nodes, func(s supervisor.NodeStatus) bool { return s.ID == n.ID }); at >= 0 {
			row.Drain = status.Nodes[at].Drain
		}
		p.Nodes = append(p.Nodes, row)
	}
	for _, cause := range h.Causes() {
		if cause.Kind == health.Moving {
			continue // shown with how far it is
		}
		if cause.Harmless() {
			p.Minor.add(cause)
		} else {
			p.Wrong.add(cause)
		}
	}
	p.Moving, p.Planned, p.Left, p.Rate = status.Moving, len(status.Planned), status.BytesLeft, int64(status.BytesPerSec)
	if len(p.Moving) > shownMoves {
		p.Moving, p.More = p.Moving[:shownMoves], len(p.Moving)-shownMoves
	}
	return v, nil
}

// kinds are the kinds of problems in words.
var kinds = map[health.Kind]string{
	health.NoCluster: "no cluster", health.Leaderless: "without a leader", health.OutOfService: "with a replica out of service", health.NodeDown: "down",
	health.NodeUnresponsive: "silent", health.Waiting: "waiting", health.UnderReplicated: "with replicas that are not in sync", health.Lagging: "with a replica that is behind",
	health.StoreQuarantined: "store set aside", health.NotActive: "not active", health.ConsumersBlocked: "held back", health.TooFewReplicas: "with fewer replicas than wanted", health.Moving: "moving",
}

func inKind(k health.Kind) string { return cmp.Or(kinds[k], string(k)) }

func concernOf(cause health.Cause) concern {
	c := concern{Cause: cause, What: inKind(cause.Kind), Where: cause.Partition}
	if cause.Node >= 0 && c.Where != "" {
		c.Where += fmt.Sprintf(" on node %d", cause.Node)
	} else if cause.Node >= 0 {
		c.Where = fmt.Sprintf("node %d", cause.Node)
	}
	missed := map[string]bool{}
	for _, e := range cause.Effects {
		missed[e.Partition] = missed[e.Partition] || e.Kind != health.Lagging
	}
	for _, e := range cause.Effects {
		if e.Kind == health.Lagging && missed[e.Partition] {
			continue // says the same again
		}
		at := slices.IndexFunc(c.Groups, func(g effects) bool { return g.What == inKind(e.Kind) })
		if at < 0 {
			at, c.Groups = len(c.Groups), append(c.Groups, effects{What: inKind(e.Kind)})
		}
		g := &c.Groups[at]
		if g.Count++; len(g.Some) < shownEffects {
			g.Some = append(g.Some, e)
		} else {
			g.More++
		}
	}
	return c
}
