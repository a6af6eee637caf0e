package console

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/supervisor"
)

// clusterView is the template data for the cluster overview.
type clusterView struct {
	clusterhealth.Cluster
	Outage    string // replaces the problem count in the headline
	Up        int
	Issues    rootCauseList // problems that make the cluster unhealthy
	Notices   rootCauseList // intentional or harmless conditions
	Moving    []supervisor.MoveStatus
	Omitted   int // reassignments beyond maxMovesShown
	Planned   int
	BytesLeft int64 // remaining in running reassignments
	Rate      int64 // bytes per second
	Nodes     []nodeRow
	History   historyView
}

type nodeRow struct {
	clusterhealth.Node
	IsLocal bool
	// Drain is the progress of moving replicas off the node, or nil if it is not draining.
	Drain *supervisor.DrainStatus
}

// rootCause is a health problem with its effects grouped by kind.
type rootCause struct {
	clusterhealth.Cause
	Label, Location string
	Groups          []effectGroup
}

// rootCauseList holds the displayed root causes and their total count. Each cause is either part of
// an incident or listed separately.
type rootCauseList struct {
	Name      string // identifies the list across page refreshes
	Incidents []incident
	Shown     []rootCause
	Collapsed []rootCause // hidden until the user expands them
	Count     int
	Omitted   int // causes beyond maxCausesShown
}

// maxCausesShown limits the root causes on a page. In a major outage every partition can be a
// separate cause.
const maxCausesShown = 100

// maxCausesExpanded limits the initially visible root causes, which precede the charts and nodes.
const maxCausesExpanded = 5

func (c *rootCauseList) add(cause clusterhealth.Cause) {
	c.Count++
	switch {
	case len(c.Shown) < maxCausesExpanded:
		c.Shown = append(c.Shown, newRootCause(cause))
	case len(c.Shown)+len(c.Collapsed) < maxCausesShown:
		c.Collapsed = append(c.Collapsed, newRootCause(cause))
	default:
		c.Omitted++
	}
}

func (c *rootCauseList) addIncident(in incident) {
	c.Count += len(in.causes)
	c.Incidents = append(c.Incidents, in)
}

// effectGroup holds a root cause's effects of one kind.
type effectGroup struct {
	Label    string
	Count    int  // affected partitions
	Metadata bool // the metadata Raft group, which is not a partition, is also affected
	Shown    []clusterhealth.Problem
	Omitted  int
}

// metadataGroup is the name of the metadata Raft group in a clusterhealth.Problem.
const metadataGroup = "__meta"

// maxEffectsShown is the maximum number of listed effects per kind.
const maxEffectsShown = 40

// maxMovesShown is the maximum number of listed reassignments.
const maxMovesShown = 50

func (c *Console) clusterPage(ctx context.Context, r *http.Request) (*pageData, error) {
	if err := c.authorizeClusterPage(r); err != nil {
		return nil, err
	}

	health := c.options.Node.Health(ctx)
	view := &clusterView{
		Cluster: health, Issues: rootCauseList{Name: "problems"}, Notices: rootCauseList{Name: "notices"},
	}
	page := &pageData{Title: "Cluster", Body: view, RefreshSeconds: 5}
	view.Outage = describeOutage(health.Findings)

	var status node.ClusterStatus
	var err error
	if health.MetaLeader >= 0 && view.Outage == "" { // waiting for a leader would delay the diagnosis
		status, err = c.options.Node.Cluster(ctx)
		page.addWarning("cannot load reassignments", err)
	}

	view.History, err = c.loadHistory(ctx, r, history.Query{Samples: true, Events: overviewEventsFetched})
	page.addWarning("cannot load history", err)
	view.History.Events = overviewEvents(view.History.Events)

	for _, n := range health.Nodes {
		row := nodeRow{Node: n, IsLocal: n.ID == c.options.Node.Self()}
		if n.Up {
			view.Up++
		}
		if i := slices.IndexFunc(status.Nodes, func(s supervisor.NodeStatus) bool { return s.ID == n.ID }); i >= 0 {
			row.Drain = status.Nodes[i].Drain
		}
		view.Nodes = append(view.Nodes, row)
	}

	incidents, undescribed := groupIncidents(health.Findings, causesByImpact(health))
	for _, in := range incidents {
		if in.Harmless() {
			view.Notices.addIncident(in)
		} else {
			view.Issues.addIncident(in)
		}
	}

	for _, cause := range undescribed {
		if cause.Kind == clusterhealth.Moving {
			continue // listed separately, with progress
		}
		if cause.Harmless() {
			view.Notices.add(cause)
		} else {
			view.Issues.add(cause)
		}
	}

	view.Moving = status.Running
	view.Planned = len(status.Planned)
	view.BytesLeft = status.BytesLeft
	view.Rate = int64(status.BytesPerSec)
	if len(view.Moving) > maxMovesShown {
		view.Omitted = len(view.Moving) - maxMovesShown
		view.Moving = view.Moving[:maxMovesShown]
	}
	return page, nil
}

// describeOutage returns a headline if this node cannot reach the metadata quorum, and ""
// otherwise.
func describeOutage(findings []diagnosis.Finding) string {
	switch {
	case diagnosis.Has(findings, diagnosis.QuorumLost):
		return "Quorum lost"
	case diagnosis.Has(findings, diagnosis.QuorumUnreachable):
		return "Quorum lost or node isolated"
	}
	return ""
}

// causesByImpact returns the causes with the most effects first, so that the elections after a node
// failure cannot displace the failure itself.
func causesByImpact(h clusterhealth.Cluster) []clusterhealth.Cause {
	causes := h.Causes()
	slices.SortStableFunc(causes, func(a, b clusterhealth.Cause) int {
		return cmp.Compare(len(b.Effects), len(a.Effects))
	})
	return causes
}

func newRootCause(cause clusterhealth.Cause) rootCause {
	c := rootCause{Cause: cause, Label: cause.Kind.Label(), Location: cause.Partition}
	if cause.Node >= 0 && c.Location != "" {
		c.Location += fmt.Sprintf(" on node %d", cause.Node)
	} else if cause.Node >= 0 {
		c.Location = fmt.Sprintf("node %d", cause.Node)
	}

	hasOtherProblem := map[string]bool{}
	for _, e := range cause.Effects {
		hasOtherProblem[e.Partition] = hasOtherProblem[e.Partition] || e.Kind != clusterhealth.Lagging
	}

	counted := map[[2]string]bool{}
	for _, e := range cause.Effects {
		if e.Kind == clusterhealth.Lagging && hasOtherProblem[e.Partition] {
			continue // implied by the partition's other problem
		}

		i := slices.IndexFunc(c.Groups, func(g effectGroup) bool { return g.Label == e.Kind.Label() })
		if i < 0 {
			i = len(c.Groups)
			c.Groups = append(c.Groups, effectGroup{Label: e.Kind.Label()})
		}
		g := &c.Groups[i]

		if key := [2]string{g.Label, e.Partition}; e.Partition == metadataGroup {
			g.Metadata = true
		} else if e.Partition != "" && !counted[key] { // several replicas of a partition can have the same problem
			counted[key] = true
			g.Count++
		}

		if len(g.Shown) < maxEffectsShown {
			g.Shown = append(g.Shown, e)
		} else {
			g.Omitted++
		}
	}
	return c
}
