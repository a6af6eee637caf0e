package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/actors/monitoring/lagtrend"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/lag"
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
	MemberCount int
	Lag         int64     // total offset lag, or -1 if unknown
	Deleted     int64     // total deleted offsets, or -1 if unknown
	Sum         lag.Total // source of Lag and Deleted
	Partitions  []adminclient.PartitionLag
	Trend       lagtrend.Series // history of Lag
}

// newGroup returns a group with unknown lag. The listing provides its state and type if it cannot
// be described.
func newGroup(listed kadm.ListedGroup) *group {
	g := &group{Lag: -1, Deleted: -1}
	g.Name = listed.Group
	g.State = listed.State
	g.Type = listed.ProtocolType
	g.Coordinator.NodeID = listed.Coordinator
	return g
}

var errNoGroup = notFound("group does not exist or you are not authorized to describe it")

var errHiddenGroupTopics = httpError{
	status: http.StatusForbidden,
	text:   "this requires the Describe permission on all topics that the group consumes",
}

// IsForbidden reports whether the user may list the group, but not describe it.
func (g *group) IsForbidden() bool { return httpStatusOf(g.Err) == http.StatusForbidden }

// FormatLag returns the total offset lag, with the offsets that it omits.
func (g *group) FormatLag() string {
	switch {
	case g.Lag < 0:
		return "–"
	case g.Sum.WithoutCommit > 0:
		return formatCount(g.Lag) + " + " + formatCount(g.Sum.WithoutCommit) + " without a commit"
	}
	return formatCount(g.Lag)
}

// setPartitions sets the partitions of a loaded group, unless they exceed the memory limit.
func (g *group) setPartitions(client *userClient, bounds adminclient.Bounds) error {
	partitions := g.Lags(bounds)
	if err := client.ReserveUnlisted(partitions); err != nil {
		return err
	}
	g.Partitions = partitions
	return nil
}

func descriptions(all []*group) []*adminclient.Group {
	described := make([]*adminclient.Group, len(all))
	for i, g := range all {
		described[i] = &g.Group
	}
	return described
}

// loadGroups fills in the state, members and committed offsets of the groups. It returns an error if
// any offsets cannot be fetched, or if the groups exceed the memory limit.
func loadGroups(ctx context.Context, client *userClient, all ...*group) error {
	described := descriptions(all)
	client.DescribeAnyGroups(ctx, described...)
	err := client.LoadCommittedAndSkips(ctx, described...)

	for _, g := range all {
		g.MemberCount = len(g.Members)
		if errors.Is(g.Err, adminclient.ErrGroupNotFound) {
			g.Err = errNoGroup
		} else if errors.Is(g.Err, kerr.TopicAuthorizationFailed) {
			g.Err = errHiddenGroupTopics
		}
		if isTooLarge(g.Err) || isTooLarge(g.CommittedErr) {
			err = adminclient.ErrTooLarge
		}
	}
	return err
}

// summarizeGroups loads the groups in batches, calls measure for each batch, and then discards its
// members and partitions. It returns the first error, and the number of groups that it omitted
// because ctx was done.
//
// A batch that exceeds the memory limit is repeated one group at a time, so that an oversized group
// does not affect the others. measure can therefore receive a group twice.
func summarizeGroups(
	ctx context.Context, client *userClient, all []*group, measure func([]*group) error,
) (omitted int, first error) {
	batches := slices.Collect(slices.Chunk(all, rowsPerPage))
	omitted = len(all)

	for len(batches) > 0 {
		if err := ctx.Err(); err != nil {
			for _, g := range all[len(all)-omitted:] {
				g.Err = err
			}
			return omitted, cmp.Or(first, err)
		}

		batch := batches[0]
		batches = batches[1:]
		err := summarizeBatch(ctx, client, batch, measure)

		if isTooLarge(err) && len(batch) > 1 {
			batches = append(slices.Collect(slices.Chunk(batch, 1)), batches...)
			continue
		}
		if isTooLarge(err) {
			err = fmt.Errorf("group %q: %s", protocol.SanitizeLabel(batch[0].Name), tooLargeText)
		}
		omitted -= len(batch)
		first = cmp.Or(first, err)
	}
	return 0, first
}

func summarizeBatch(ctx context.Context, client *userClient, batch []*group, measure func([]*group) error) error {
	defer client.responses.releaseTo(client.responses.usedBytes())
	defer func() {
		for _, g := range batch {
			g.discardDetails()
		}
	}()

	err := loadGroups(ctx, client, batch...)
	if isTooLarge(err) && len(batch) > 1 {
		return err
	}
	return cmp.Or(err, measure(batch))
}

// discardDetails retains only the fields that a list of groups displays.
func (g *group) discardDetails() {
	g.Group = adminclient.Group{Name: g.Name, State: g.State, Type: g.Type, Coordinator: g.Coordinator, Err: g.Err}
	g.Partitions = nil
}

func (c *Console) groupsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	view := &groupsView{Find: strings.TrimSpace(r.FormValue("find"))}
	page := &pageData{Title: "Groups", Body: view, RefreshSeconds: 5}

	listed, err := client.ListGroups(ctx)
	err = c.warnIncompleteList(page, "__consumer_offsets", err)
	if err != nil {
		return nil, err
	}

	find := strings.ToLower(view.Find)
	matching := slices.DeleteFunc(listed.Sorted(), func(g kadm.ListedGroup) bool {
		return !strings.Contains(strings.ToLower(g.Group), find)
	})
	view.pager, matching = paginate(r, matching)

	// Describe on the cluster lists all groups, but does not allow describing them.
	var describable []*group
	for _, listed := range matching {
		g := newGroup(listed)
		view.Rows = append(view.Rows, g)
		g.Err = client.permissions.Group(g.Name).require(authz.Describe)
		if g.Err == nil {
			describable = append(describable, g)
		}
	}

	// The searches of all batches share one time limit, so that they cannot displace later batches.
	searchCtx, cancel := context.WithTimeout(ctx, clientRetryTimeout)
	defer cancel()

	_, err = summarizeGroups(ctx, client, describable, func(batch []*group) error {
		err := loadBounds(ctx, client, batch)
		c.sumOffsetLag(searchCtx, client, batch)
		c.loadLagHistory(ctx, batch)
		return err
	})
	page.addWarning("cannot load consumer lag for some groups", err)
	return page, nil
}

// loadPartitions calls loadGroups and loadBounds.
func loadPartitions(ctx context.Context, client *userClient, all ...*group) error {
	groupsErr := loadGroups(ctx, client, all...)
	return errors.Join(groupsErr, loadBounds(ctx, client, all))
}

// loadBounds fills in the partitions of loaded groups, with their log start and end offsets.
func loadBounds(ctx context.Context, client *userClient, all []*group) error {
	topics := client.permissions.filterTopics(authz.Describe, adminclient.Topics(descriptions(all)...))
	bounds, err := client.ListAvailableBounds(ctx, topics...)
	for _, g := range all {
		if err := g.setPartitions(client, bounds); err != nil {
			return err
		}
	}
	return ignorePartialFailure(err, min(len(bounds.Starts), len(bounds.Ends)))
}

// loadOffsetLag calls loadPartitions and sumOffsetLag.
func (c *Console) loadOffsetLag(ctx context.Context, client *userClient, all ...*group) error {
	err := loadPartitions(ctx, client, all...)
	c.sumOffsetLag(ctx, client, all)
	return err
}

// sumOffsetLag sets each group's totals from its Partitions.
func (c *Console) sumOffsetLag(ctx context.Context, client *userClient, all []*group) {
	ctx, cancel := context.WithTimeout(ctx, clientRetryTimeout)
	defer cancel()

	lags := make([][]adminclient.PartitionLag, len(all))
	for i, g := range all {
		lags[i] = g.Partitions
	}

	// A user who may not read the topics sees an upper bound. The group page reports errors.
	_ = c.resolveLag(ctx, client, false, lags...)
	for _, g := range all {
		g.Sum = adminclient.TotalLag(g.Partitions)
		if g.Sum.IsKnown() {
			g.Lag, g.Deleted = g.Sum.Lag, g.Sum.Deleted
		}
	}
}

// resolveLag calls adminclient.Client.ResolveLag with memory for one decompressor.
func (c *Console) resolveLag(
	ctx context.Context, client *userClient, withTimeLag bool, lags ...[]adminclient.PartitionLag,
) error {
	needsSearch := func(p adminclient.PartitionLag) bool { return p.Lag.NeedsSearch(withTimeLag) }
	if !slices.ContainsFunc(slices.Concat(lags...), needsSearch) {
		return nil
	}

	release, err := reqmem.Reserve(ctx, clientReadBytes)
	if err != nil {
		return err
	}
	defer release()

	options := adminclient.LagOptions{
		TimeLag:         withTimeLag,
		DecompressSlots: make(chan struct{}, 1),
		CanRead:         client.permissions.canRead,
	}
	return client.ResolveLag(ctx, options, lags...)
}

// loadLagHistory records the groups' current lag and fills in their history. For a group that was
// not viewed recently, it fetches earlier samples from the coordinator.
func (c *Console) loadLagHistory(ctx context.Context, all []*group) {
	uncached := map[int32][]*group{}
	keys := map[int32][]lagtrend.Group{}
	for _, g := range all {
		measured := g.lagPartitions()
		if measured == nil {
			continue
		}

		key := lagtrend.NewGroup(g.Name, measured)
		trend, isNew := c.trends.Add(key, time.Now(), g.Lag)
		g.Trend = trend

		n := len(trend)
		viewedRecently := !isNew && n >= 2 && trend[n-1].At-trend[n-2].At <= time.Minute.Milliseconds()
		if !viewedRecently {
			node := g.Coordinator.NodeID
			uncached[node] = append(uncached[node], g)
			keys[node] = append(keys[node], key)
		}
	}

	for node, groups := range uncached {
		for i, earlier := range c.options.Node.Trends(ctx, metadata.NodeID(node), keys[node]) {
			groups[i].Trend = c.trends.Prepend(keys[node][i], earlier)
		}
	}
}

// lagPartitions returns the partitions that contribute to the group's lag, or nil if it is unknown.
func (g *group) lagPartitions() (all []string) {
	if g.Lag < 0 {
		return nil
	}

	for _, p := range g.Partitions {
		if p.Committed >= 0 {
			all = append(all, p.Topic+"-"+strconv.Itoa(int(p.Partition)))
		}
	}
	return all
}

// groupView is the template data for a single group.
type groupView struct {
	*group
	Rows    []adminclient.PartitionLag
	Now     time.Time     // reference time of the time lags
	TimeLag time.Duration // maximum over this page's partitions, or -1 if unknown
	pager
	Findings []diagnosis.Finding

	BeyondEnd         bool // a committed offset on this page is beyond the log end
	OffersDeadLetters bool
	ResetPartitions   int // by the preceding form
}

func (c *Console) groupPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	g := newGroup(kadm.ListedGroup{Group: r.FormValue("name")})
	view := &groupView{group: g}
	view.ResetPartitions, _ = strconv.Atoi(r.FormValue("reset"))
	page := &pageData{Title: g.Name, Section: "groups", Body: view, RefreshSeconds: 5}

	err = c.loadOffsetLag(ctx, client, g)
	if g.Err != nil && len(g.Partitions) == 0 {
		return nil, g.Err
	}
	page.addWarning("cannot load offset lag for some partitions", err)

	c.loadLagHistory(ctx, []*group{g})
	view.pager, view.Rows = paginate(r, g.Partitions)
	page.addWarning("cannot load time lag for some partitions", c.resolveLag(ctx, client, true, view.Rows))
	view.Now = time.Now()
	view.TimeLag = adminclient.MaxTimeLag(view.Rows, view.Now)
	view.BeyondEnd = slices.ContainsFunc(view.Rows, func(p adminclient.PartitionLag) bool { return p.Lag.IsBeyondEnd() })

	view.OffersDeadLetters = g.Type == adminclient.ShareGroup && canListDeadLetters(ctx, client, g.Name)

	view.Findings, err = c.diagnoseGroup(ctx, r, client, g)
	page.addWarning("cannot diagnose the group", err)
	return page, nil
}
