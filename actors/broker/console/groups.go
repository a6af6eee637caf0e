package console

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/node/lagtrend"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// groupsView is a page of the list of groups.
type groupsView struct {
	Find string
	Rows []*group
	pager
}

// group is one of any kind.
type group struct {
	Name, State string
	Kind        string // classic, consumer, streams or share; or what its members call it
	Assignor    string
	Coordinator int32
	Members     []member
	Lag         int64 // offsets; -1: not known
	Parts       []groupPart
	Trend       lagtrend.Series // of Lag
	err         error

	owners map[place]string
}

type member struct {
	ID, Client, Host, Instance string
	Owns                       int
}

// groupPart is how far a group is in a partition; what is not known is -1.
type groupPart struct {
	place
	Committed, Start, End, Lag int64
	Owner                      string
	Behind                     time.Duration // age of the first record that is not committed
}

func (c *Console) groupsPage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	listed, err := ask.ListGroups(ctx)
	if err = partly(err, len(listed)); err != nil {
		return nil, err
	}
	p := &groupsView{Find: strings.TrimSpace(r.FormValue("find"))}
	var all []*group
	for _, g := range listed.Sorted() {
		if strings.Contains(strings.ToLower(g.Group), strings.ToLower(p.Find)) {
			all = append(all, &group{Name: g.Group, State: g.State, Kind: g.ProtocolType, Coordinator: g.Coordinator, Lag: -1})
		}
	}
	p.pager, p.Rows = turn(r, all)
	v := &view{Title: "Groups", Body: p, Live: 5}
	describe(ctx, ask, p.Rows)
	v.note("how far groups are is not all known", measureGroups(ctx, ask, p.Rows))
	c.follow(ctx, p.Rows)
	return v, nil
}

// measureGroups tells how far groups are.
func measureGroups(ctx context.Context, ask *asker, all []*group) error {
	if len(all) == 0 {
		return nil
	}
	var errs []error
	topics := map[string]bool{}
	committed := committed(ctx, ask, all)
	for _, g := range all {
		c := committed[g.Name]
		if c.Err != nil {
			errs = append(errs, c.Err)
		}
		at := map[place]int64{}
		for p := range g.owners {
			at[p] = -1
		}
		c.Fetched.Each(func(o kadm.OffsetResponse) {
			if o.Err == nil {
				at[place{o.Topic, o.Partition}] = o.At
			}
		})
		for p, offset := range at {
			topics[p.Topic] = true
			g.Parts = append(g.Parts, groupPart{place: p, Committed: offset, Owner: g.owners[p], Lag: -1, Behind: -1})
		}
		slices.SortFunc(g.Parts, func(a, b groupPart) int {
			return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
	}
	if len(topics) == 0 {
		return errors.Join(errs...)
	}
	names := keysOf(topics)
	var starts, ends kadm.ListedOffsets
	errs = append(errs, together(
		func() (err error) { starts, err = ask.ListStartOffsets(ctx, names...); return partly(err, len(starts)) },
		func() (err error) { ends, err = ask.ListEndOffsets(ctx, names...); return partly(err, len(ends)) }))
	for _, g := range all {
		for i := range g.Parts {
			p := &g.Parts[i]
			p.Start, p.End = offsetAt(starts, p.place), offsetAt(ends, p.place)
			if from := max(p.Committed, p.Start); from >= 0 && p.End >= 0 && committed[g.Name].Err == nil {
				p.Lag = max(p.End-from, 0)
				g.Lag = max(g.Lag, 0) + p.Lag
			}
		}
	}
	return errors.Join(errs...)
}

// follow adds how far groups were behind before: since somebody looks at them here, and what
// their coordinators remember.
func (c *Console) follow(ctx context.Context, all []*group) {
	unknown, of := map[int32][]*group{}, map[int32][]lagtrend.Group{}
	for _, g := range all {
		measured := g.measured()
		if measured == nil {
			continue
		}
		is, isNew := lagtrend.Of(g.Name, measured), false
		if g.Trend, isNew = c.trends.Add(is, time.Now(), g.Lag); isNew {
			unknown[g.Coordinator], of[g.Coordinator] = append(unknown[g.Coordinator], g), append(of[g.Coordinator], is)
		}
	}
	for node, groups := range unknown {
		for i, earlier := range c.options.Node.Trends(ctx, metadata.NodeID(node), of[node]) {
			groups[i].Trend = c.trends.Precede(of[node][i], earlier)
		}
	}
}

// measured are the partitions that make a group's lag; nil if it is not known of all of them.
func (g *group) measured() (all []string) {
	for _, p := range g.Parts {
		if p.Lag < 0 {
			return nil
		}
		if p.Committed >= 0 || p.Lag > 0 {
			all = append(all, p.Topic+"-"+strconv.Itoa(int(p.Partition)))
		}
	}
	return all
}

// groupView is one group.
type groupView struct {
	*group
	Rows   []groupPart
	Behind time.Duration // at most, in the partitions of this page; -1: not known
	pager
}

func (c *Console) groupPage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	g := &group{Name: r.FormValue("name"), Lag: -1}
	p := &groupView{group: g, Behind: -1}
	v := &view{Title: g.Name, Section: "groups", Body: p, Live: 5}
	describe(ctx, ask, []*group{g})
	err = measureGroups(ctx, ask, []*group{g})
	if g.err != nil && len(g.Parts) == 0 {
		return nil, g.err
	}
	v.note("how far it is is not all known", err)
	c.follow(ctx, []*group{g})
	p.pager, p.Rows = turn(r, g.Parts)
	v.note("since when it is behind is not all known", c.date(ctx, ask, p.Rows))
	for _, one := range p.Rows {
		p.Behind = max(p.Behind, one.Behind)
	}
	return v, nil
}

// date reads the first record in each partition that a group has not committed.
func (c *Console) date(ctx context.Context, ask *asker, all []groupPart) error {
	behind := map[string]bool{}
	for i := range all {
		if all[i].Lag == 0 {
			all[i].Behind = 0
		} else if all[i].Lag > 0 {
			behind[all[i].Topic] = true
		}
	}
	if len(behind) == 0 {
		return nil
	}
	topics, err := ask.ListTopicsWithInternal(ctx, keysOf(behind)...)
	if err != nil {
		return err
	}
	done, err := c.reads(ctx)
	if err != nil {
		return err
	}
	defer done()
	for topic := range behind {
		r := c.reader(ask, topics[topic])
		r.brief = true
		var cursors []*cursor
		var of []*groupPart
		for i := range all {
			p := &all[i]
			if one, ok := topics[topic].Partitions[p.Partition]; ok && p.Topic == topic && p.Lag > 0 && one.Leader >= 0 {
				at := &cursor{PartitionDetail: one, extent: extent{Start: p.Start, Stable: -1, End: p.End}, next: max(p.Committed, p.Start)}
				cursors, of = append(cursors, at), append(of, p)
			}
		}
		r.read(ctx, cursors)
		for i, one := range cursors {
			if err = errors.Join(err, one.err); len(one.held) > 0 {
				of[i].Behind = max(time.Since(one.held[0].Time), 0)
			}
		}
	}
	return err
}

func keysOf(set map[string]bool) []string { return slices.Sorted(maps.Keys(set)) }
