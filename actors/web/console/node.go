package console

import (
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// nodeView is the template data for a single node.
type nodeView struct {
	clusterhealth.Node
	IsLocal     bool
	Issues      []clusterhealth.Problem // problems on or caused by the node
	Omitted     int                     // problems beyond maxEffectsShown
	Rows        []partitionRow          // partitions with a replica on the node
	IsListed    bool                    // Rows has been loaded
	Settings    []setting               // non-default settings
	Disk        *traffic.Disk           // nil if unavailable
	LeadersOnly bool                    // list only partitions that the node leads
	pager
}

func (c *Console) nodePage(ctx context.Context, r *http.Request) (*pageData, error) {
	if err := c.authorizeClusterPage(r); err != nil {
		return nil, err
	}

	id, err := strconv.ParseInt(r.PathValue("node"), 10, 32)
	var health clusterhealth.Cluster
	var client *userClient
	var topics []*kmsg.MetadataResponseTopic
	loadErr := runConcurrently( // both calls scan all partitions
		func() error { health = c.options.Node.Health(ctx); return nil },
		func() (err error) {
			client, err = c.clientForRequest(r)
			if err == nil {
				topics, err = c.describeAllTopics(ctx, client)
			}
			return err
		})

	index := slices.IndexFunc(health.Nodes, func(n clusterhealth.Node) bool {
		return err == nil && n.ID == metadata.NodeID(id)
	})
	if index < 0 {
		return nil, notFound("unknown node " + strconv.Quote(r.PathValue("node")))
	}

	view := &nodeView{
		Node:        health.Nodes[index],
		IsLocal:     health.Nodes[index].ID == c.options.Node.Self(),
		LeadersOnly: r.FormValue("leads") != "",
	}
	page := &pageData{Title: "Node " + strconv.FormatInt(id, 10), Section: "cluster", Body: view, RefreshSeconds: 5}

	for _, problem := range health.Problems {
		if problem.Node != view.ID && !slices.Contains(problem.CausedBy, view.ID) {
			continue
		}
		if len(view.Issues) < maxEffectsShown {
			view.Issues = append(view.Issues, problem)
		} else {
			view.Omitted++
		}
	}

	if loadErr == nil {
		view.IsListed = true
		view.listPartitions(r, topics)
		loadErr = view.loadSizesAndSettings(ctx, client, page)
	}
	page.addWarning("cannot load the node's partitions and settings", loadErr)
	return page, nil
}

// listPartitions fills in the requested page of partitions, with internal topics last.
func (n *nodeView) listPartitions(r *http.Request, topics []*kmsg.MetadataResponseTopic) {
	type partition struct {
		topic *kmsg.MetadataResponseTopic
		*kmsg.MetadataResponseTopicPartition
	}
	var regular, internal []partition
	for _, t := range topics {
		for i := range t.Partitions { // already sorted by the broker
			part := &t.Partitions[i]
			isListed := part.Leader == int32(n.ID) || (!n.LeadersOnly && slices.Contains(part.Replicas, int32(n.ID)))
			if !isListed {
				continue
			}

			entry := partition{topic: t, MetadataResponseTopicPartition: part}
			if t.IsInternal {
				internal = append(internal, entry)
			} else {
				regular = append(regular, entry)
			}
		}
	}

	var shown []partition
	n.pager, shown = paginate(r, append(regular, internal...))
	for _, part := range shown {
		d := kadm.PartitionDetail{
			Topic:       *part.topic.Topic,
			Partition:   part.Partition,
			Leader:      part.Leader,
			LeaderEpoch: part.LeaderEpoch,
			Replicas:    part.Replicas,
			ISR:         part.ISR,
		}
		n.Rows = append(n.Rows, partitionRowOf(d, logStats{Size: -1}))
	}
}

// loadSizesAndSettings queries the node through the Kafka API, if it is up.
func (n *nodeView) loadSizesAndSettings(ctx context.Context, client *userClient, v *pageData) error {
	if !n.Up {
		return nil
	}
	if err := client.refreshMetadata(ctx); err != nil {
		return err
	}

	v.addWarning("cannot load replica sizes", n.loadReplicaSizes(ctx, client))
	v.addWarning("cannot load the growth of the disk", n.loadDisk(ctx, client))
	if !client.permissions.Cluster().DescribeConfigs() {
		return nil
	}

	configs, err := client.DescribeBrokerConfigs(ctx, int32(n.ID))
	if err == nil && len(configs) == 1 {
		err = configs[0].Err
	}
	v.addWarning("cannot load node settings", err)

	isOverride := func(s kmsg.ConfigSource) bool { return s != kmsg.ConfigSourceDefaultConfig }
	for _, r := range configs {
		for _, s := range convertSettings(r.Configs, isOverride) {
			if s.Set {
				n.Settings = append(n.Settings, s)
			}
		}
	}
	return nil
}

// loadReplicaSizes sets each row's size to that of this node's replica.
func (n *nodeView) loadReplicaSizes(ctx context.Context, client *userClient) error {
	set := kadm.TopicsSet{}
	for i := range n.Rows {
		set.Add(n.Rows[i].Topic, n.Rows[i].Partition)
	}
	if len(set) == 0 || !client.permissions.Cluster().Describe() {
		return nil
	}

	dirs, err := client.DescribeBrokerLogDirs(ctx, int32(n.ID), set)
	dirs.Each(func(d kadm.DescribedLogDir) {
		for i := range n.Rows {
			if found, ok := d.Topics.Lookup(n.Rows[i].Topic, n.Rows[i].Partition); ok {
				n.Rows[i].Size = found.Size
			}
		}
	})
	return err
}

// boolToInt returns 1 for true and 0 for false.
func boolToInt(b bool) int {
	if b {
		return 1
	}
	return 0
}
