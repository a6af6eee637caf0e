package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/node/health"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// nodeView is one node.
type nodeView struct {
	health.Node
	This     bool
	Wrong    []health.Problem // of it, and because of it
	More     int              // of them that are not shown
	Rows     []partitionRow   // that it has a replica of
	Settings []setting        // that somebody has set
	Leads    bool             // only those that it leads are shown
	pager
}

func (c *Console) nodePage(ctx context.Context, r *http.Request) (*view, error) {
	if err := c.mayLook(r); err != nil {
		return nil, err
	}
	id, err := strconv.ParseInt(r.PathValue("node"), 10, 32)
	var h health.Cluster
	var ask *asker
	var topics []*kmsg.MetadataResponseTopic
	unknown := together( // each looks at all partitions
		func() error { h = c.options.Node.Health(ctx); return nil },
		func() (err error) {
			if ask, err = c.ask(r); err == nil {
				topics, err = ask.everyTopic(ctx)
			}
			return err
		})
	at := slices.IndexFunc(h.Nodes, func(n health.Node) bool { return err == nil && n.ID == metadata.NodeID(id) })
	if at < 0 {
		return nil, notFound("there is no node " + strconv.Quote(r.PathValue("node")))
	}
	p := &nodeView{Node: h.Nodes[at], This: h.Nodes[at].ID == c.options.Node.Self(), Leads: r.FormValue("leads") != ""}
	v := &view{Title: "Node " + strconv.FormatInt(id, 10), Section: "cluster", Body: p, Live: 5}
	for _, x := range h.Problems {
		if x.Node != p.ID && !slices.Contains(x.CausedBy, p.ID) {
			continue
		}
		if len(p.Wrong) < shownEffects {
			p.Wrong = append(p.Wrong, x)
		} else {
			p.More++
		}
	}
	if unknown == nil {
		p.list(r, topics)
		unknown = p.fill(ctx, ask, v)
	}
	v.note("its partitions and settings are not known", unknown)
	return v, nil
}

// list adds the partitions of the page that is asked for, the cluster's own last.
func (p *nodeView) list(r *http.Request, topics []*kmsg.MetadataResponseTopic) {
	type partition struct {
		of *kmsg.MetadataResponseTopic
		*kmsg.MetadataResponseTopicPartition
	}
	var all [2][]partition
	for _, t := range topics {
		for i := range t.Partitions { // which a node tells in order
			if one := &t.Partitions[i]; one.Leader == int32(p.ID) || !p.Leads && slices.Contains(one.Replicas, int32(p.ID)) {
				all[sign(t.IsInternal)] = append(all[sign(t.IsInternal)], partition{t, one})
			}
		}
	}
	var shown []partition
	p.pager, shown = turn(r, append(all[0], all[1]...))
	for _, one := range shown {
		d := kadm.PartitionDetail{Topic: *one.of.Topic, Partition: one.Partition, Leader: one.Leader, LeaderEpoch: one.LeaderEpoch, Replicas: one.Replicas, ISR: one.ISR}
		p.Rows = append(p.Rows, partitionRowOf(d, extent{Size: -1}))
	}
}

// fill adds what the node itself tells clients.
func (p *nodeView) fill(ctx context.Context, ask *asker, v *view) error {
	if !p.Up {
		return nil
	}
	if err := ask.refresh(ctx); err != nil {
		return err
	}
	v.note("sizes are not known", p.weigh(ctx, ask))
	configs, err := ask.DescribeBrokerConfigs(ctx, int32(p.ID))
	if err == nil && len(configs) == 1 {
		err = configs[0].Err
	}
	v.note("its settings are not known", err)
	for _, r := range configs {
		for _, s := range settingsIn(r.Configs, func(s kmsg.ConfigSource) bool { return s != kmsg.ConfigSourceDefaultConfig }) {
			if s.Set {
				p.Settings = append(p.Settings, s)
			}
		}
	}
	return nil
}

// weigh adds how large this node's replicas are.
func (p *nodeView) weigh(ctx context.Context, ask *asker) error {
	set := kadm.TopicsSet{}
	for i := range p.Rows {
		set.Add(p.Rows[i].Topic, p.Rows[i].Partition)
	}
	if len(set) == 0 {
		return nil
	}
	dirs, err := ask.DescribeBrokerLogDirs(ctx, int32(p.ID), set)
	dirs.Each(func(d kadm.DescribedLogDir) {
		for i := range p.Rows {
			if found, ok := d.Topics.Lookup(p.Rows[i].Topic, p.Rows[i].Partition); ok {
				p.Rows[i].Size = found.Size
			}
		}
	})
	return err
}

// sign is 1 for what is so.
func sign(is bool) int {
	if is {
		return 1
	}
	return 0
}
