package console

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// groupsView is the template data for one page of the group list.
type groupsView struct {
	Find string
	Rows []*group
	pager
}

// group is a described group with its lag.
type group struct {
	adminclient.Group
	Lag        int64 // total offset lag, or -1 if unknown
	Partitions []groupPartition
	Trend      lagtrend.Series // history of Lag
}

// newGroup returns a group with unknown lag. The listing provides its state and type if it cannot
// be described.
func newGroup(listed kadm.ListedGroup) *group {
	g := &group{Lag: -1}
	g.Name, g.State, g.Type, g.Coordinator.NodeID = listed.Group, listed.State, listed.ProtocolType, listed.Coordinator
	return g
}

var errNoGroup = notFound("group does not exist or you are not authorized to describe it")

// loadGroups fills in the state, members and committed offsets of the groups, and returns the first
// failure to fetch offsets.
func loadGroups(ctx context.Context, client *userClient, all ...*group) error {
	described := make([]*adminclient.Group, len(all))
	for i, g := range all {
		described[i] = &g.Group
	}
	client.DescribeAnyGroups(ctx, described...)
	for _, g := range all {
		if errors.Is(g.Err, adminclient.ErrGroupNotFound) {
			g.Err = errNoGroup
		}
	}
	return client.LoadCommitted(ctx, described...)
}

// groupPartition is a group's progress in one partition. Unknown values are -1.
type groupPartition struct {
	topicPartition
	Committed, Start, End, Lag int64
	Owner                      string
	TimeLag                    time.Duration // age of the record at the committed offset
}

func (c *Console) groupsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	p := &groupsView{Find: strings.TrimSpace(r.FormValue("find"))}
	v := &pageData{Title: "Groups", Body: p, RefreshSeconds: 5}
	listed, err := client.ListGroups(ctx)
	err = c.warnIncompleteList(v, "__consumer_offsets", err)
	if err != nil {
		return nil, err
	}
	var all []*group
	for _, g := range listed.Sorted() {
		if strings.Contains(strings.ToLower(g.Group), strings.ToLower(p.Find)) {
			all = append(all, newGroup(g))
		}
	}
	p.pager, p.Rows = paginate(r, all)
	v.addWarning("cannot load consumer lag for some groups", loadOffsetLag(ctx, client, p.Rows...))
	c.loadLagHistory(ctx, p.Rows)
	return v, nil
}

// loadOffsetLag calls loadGroups and fills in the offset lag of the groups.
func loadOffsetLag(ctx context.Context, client *userClient, all ...*group) error {
	errs, topics := []error{loadGroups(ctx, client, all...)}, map[string]bool{}
	for _, g := range all {
		for _, p := range g.Progress() {
			topics[p.Topic] = true
			g.Partitions = append(g.Partitions, groupPartition{
				topicPartition: topicPartition{p.Topic, p.Partition}, Committed: p.Committed, Owner: p.Members,
				Lag: -1, TimeLag: -1,
			})
		}
	}
	if len(topics) == 0 {
		return errors.Join(errs...)
	}
	names := sortedKeys(topics)
	var starts, ends kadm.ListedOffsets
	errs = append(errs, runConcurrently(
		func() (err error) {
			starts, err = client.ListStartOffsets(ctx, names...)
			return ignorePartialFailure(err, len(starts))
		},
		func() (err error) {
			ends, err = client.ListEndOffsets(ctx, names...)
			return ignorePartialFailure(err, len(ends))
		}))
	for _, g := range all {
		for i := range g.Partitions {
			p := &g.Partitions[i]
			p.Start, p.End = offsetAt(starts, p.topicPartition), offsetAt(ends, p.topicPartition)
			if from := max(p.Committed, p.Start); from >= 0 && p.End >= 0 && g.CommittedErr == nil {
				p.Lag = max(p.End-from, 0)
				g.Lag = max(g.Lag, 0) + p.Lag
			}
		}
	}
	return errors.Join(errs...)
}

// loadLagHistory records the groups' current lag and fills in their history. For a group that was
// not viewed recently, it fetches earlier samples from the coordinator.
func (c *Console) loadLagHistory(ctx context.Context, all []*group) {
	uncached, keys := map[int32][]*group{}, map[int32][]lagtrend.Group{}
	for _, g := range all {
		measured := g.lagPartitions()
		if measured == nil {
			continue
		}
		key, isNew := lagtrend.NewGroup(g.Name, measured), false
		g.Trend, isNew = c.trends.Add(key, time.Now(), g.Lag)
		if n := len(g.Trend); isNew || n < 2 || g.Trend[n-1].At-g.Trend[n-2].At > time.Minute.Milliseconds() {
			node := g.Coordinator.NodeID
			uncached[node], keys[node] = append(uncached[node], g), append(keys[node], key)
		}
	}
	for node, groups := range uncached {
		for i, earlier := range c.options.Node.Trends(ctx, metadata.NodeID(node), keys[node]) {
			groups[i].Trend = c.trends.Prepend(keys[node][i], earlier)
		}
	}
}

// lagPartitions returns the partitions that contribute to the group's lag, or nil if any
// partition's lag is unknown.
func (g *group) lagPartitions() (all []string) {
	for _, p := range g.Partitions {
		if p.Lag < 0 {
			return nil
		}
		if p.Committed >= 0 || p.Lag > 0 {
			all = append(all, p.Topic+"-"+strconv.Itoa(int(p.Partition)))
		}
	}
	return all
}

// groupView is the template data for a single group.
type groupView struct {
	*group
	Rows    []groupPartition
	TimeLag time.Duration // maximum over this page's partitions, or -1 if unknown
	pager
	Findings []diagnosis.Finding
}

func (c *Console) groupPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	g := newGroup(kadm.ListedGroup{Group: r.FormValue("name")})
	p := &groupView{group: g, TimeLag: -1}
	v := &pageData{Title: g.Name, Section: "groups", Body: p, RefreshSeconds: 5}
	err = loadOffsetLag(ctx, client, g)
	if g.Err != nil && len(g.Partitions) == 0 {
		return nil, g.Err
	}
	v.addWarning("cannot load offset lag for some partitions", err)
	c.loadLagHistory(ctx, []*group{g})
	p.pager, p.Rows = paginate(r, g.Partitions)
	v.addWarning("cannot load time lag for some partitions", c.loadTimeLag(ctx, client, p.Rows))
	for _, part := range p.Rows {
		p.TimeLag = max(p.TimeLag, part.TimeLag)
	}
	p.Findings = c.diagnoseGroup(ctx, client, g)
	return v, nil
}

// loadTimeLag sets each partition's TimeLag by reading its first unconsumed record.
func (c *Console) loadTimeLag(ctx context.Context, client *userClient, all []groupPartition) error {
	laggingTopics := map[string]bool{}
	for i := range all {
		if all[i].Lag == 0 {
			all[i].TimeLag = 0
		} else if all[i].Lag > 0 {
			laggingTopics[all[i].Topic] = true
		}
	}
	if len(laggingTopics) == 0 {
		return nil
	}
	topics, err := client.ListTopicsWithInternal(ctx, sortedKeys(laggingTopics)...)
	if err != nil {
		return err
	}
	release, err := c.acquireReadSlot(ctx)
	if err != nil {
		return err
	}
	defer release()
	for topic := range laggingTopics {
		r := c.newRecordReader(client, topics[topic])
		r.firstRecordOnly = true
		var cursors []*cursor
		var targets []*groupPartition
		for i := range all {
			p := &all[i]
			if part, ok := topics[topic].Partitions[p.Partition]; ok && p.Topic == topic && p.Lag > 0 &&
				part.Leader >= 0 {
				cur := &cursor{
					PartitionDetail: part,
					logStats:        logStats{Start: p.Start, Stable: -1, End: p.End},
					next:            max(p.Committed, p.Start),
				}
				cursors, targets = append(cursors, cur), append(targets, p)
			}
		}
		r.advanceCursors(ctx, cursors)
		for i, part := range cursors {
			err = errors.Join(err, part.err)
			if len(part.buffered) > 0 {
				targets[i].TimeLag = max(time.Since(part.buffered[0].Time), 0)
			}
		}
	}
	return err
}

func sortedKeys(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }
