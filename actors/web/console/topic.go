package console

import (
	"cmp"
	"context"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage/panics"
)

// topicView is the template data for a single topic.
type topicView struct {
	topicRow
	ID       string
	Rows     []partitionRow
	Settings []setting // topic-level overrides
	Defaults []setting // settings without an override
	pager

	Traffic topicTraffic

	Groups            []*group
	GroupsNotSearched int  // groups beyond maxGroupsSearched or the time limit
	HasAllGroups      bool // that the user may describe
	mayHideGroups     bool // because of the user's permissions
}

type partitionRow struct {
	Topic         string
	Partition     int32
	Leader, Epoch int32 // -1 without a leader
	Replicas      []replicaCell
	logStats
}

// replicaCell is one replica in a partition row.
type replicaCell struct {
	Node             int32
	IsLeader, InSync bool
}

func partitionRowOf(p kadm.PartitionDetail, e logStats) partitionRow {
	row := partitionRow{Topic: p.Topic, Partition: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch, logStats: e}
	for _, n := range p.Replicas {
		row.Replicas = append(row.Replicas, replicaCell{
			Node:     n,
			IsLeader: n == p.Leader,
			InSync:   slices.Contains(p.ISR, n),
		})
	}
	return row
}

// describePathTopic returns the metadata of the topic in the request path.
func describePathTopic(ctx context.Context, client *userClient, r *http.Request) (kadm.TopicDetail, error) {
	name := r.PathValue("topic")
	all, err := client.ListTopicsWithInternal(ctx, name)
	if errors.Is(err, errNodeDown) { // the client tries only a few brokers per request
		all, err = client.ListTopicsWithInternal(ctx, name)
	}
	if err != nil {
		return kadm.TopicDetail{}, err
	}

	d := all[name]
	if errors.Is(d.Err, kerr.UnknownTopicOrPartition) || d.Topic == "" {
		return d, notFound("topic " + strconv.Quote(name) + " does not exist or you are not authorized to describe it")
	}
	return d, d.Err
}

func (c *Console) topicPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := c.describeTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	view := &topicView{
		ID: base64.RawURLEncoding.EncodeToString(d.ID[:]),
		topicRow: topicRow{
			Name:       d.Topic,
			Partitions: len(d.Partitions),
			Replicas:   d.Partitions.NumReplicas(),
		},
	}
	page := &pageData{Title: d.Topic, Section: "topics", Body: view, RefreshSeconds: 5}

	var trafficErr error
	var wg panics.Group
	wg.Go(func() { view.Traffic, trafficErr = loadTopicTraffic(ctx, client, d.Topic) })
	offsets, err := fetchLogOffsets(ctx, client, partitionsOf(d))
	wg.Wait()
	page.addWarning("cannot load some offsets and sizes", cmp.Or(err, offsets.incomplete))
	page.addWarning("the writers and readers are incomplete", trafficErr)

	settings, err := describeVisibleSettings(ctx, client, d.Topic)
	page.addWarning("cannot load topic settings", err)
	for _, s := range settings[d.Topic] {
		if s.Set {
			view.Settings = append(view.Settings, s)
		} else {
			view.Defaults = append(view.Defaults, s)
		}
	}

	rows := make([]partitionRow, 0, len(d.Partitions))
	for _, part := range d.Partitions.Sorted() {
		stats := offsets.statsFor(topicPartition{Topic: d.Topic, Partition: part.Partition})
		stats.Rate = view.Traffic.Usage.PartitionRate(part.Partition)
		view.add(stats)
		rows = append(rows, partitionRowOf(part, stats))
	}
	view.pager, view.Rows = paginate(r, rows)
	view.Rate = view.Traffic.report.WriteRate(d.Topic, view.Partitions, view.Traffic.report.Entries)

	err = c.loadTopicGroups(ctx, client, view, &offsets, nil)
	page.addWarning("cannot list all consumer groups", err)
	view.HasAllGroups = err == nil && view.GroupsNotSearched == 0
	return page, nil
}

// partitionView is the template data for a single partition.
type partitionView struct {
	partitionRow
	Members   []node.ReplicaStatus
	Issues    []clusterhealth.Problem
	Producers []producerRow  // open transactions first, then by most recent write
	Omitted   int            // producers beyond maxProducersShown
	Tiered    *tieredOffsets // nil unless the partition has uploaded records

	ProducersLoaded bool
}

// tieredOffsets locates a partition's records. The local and the uploaded range can overlap.
type tieredOffsets struct{ LocalStart, LastUploaded int64 }

func (p *partitionView) addTieredOffsets(ctx context.Context, client *userClient) error {
	remote, err := client.ListLatestRemoteOffsets(ctx, p.Topic)
	last, ok := remote.Lookup(p.Topic, p.Partition)
	if !ok || last.Err != nil || last.Offset < 0 {
		return cmp.Or(last.Err, err)
	}

	local, err := client.ListLocalLogStartOffsets(ctx, p.Topic)
	start, ok := local.Lookup(p.Topic, p.Partition)
	if !ok || start.Err != nil {
		return cmp.Or(start.Err, err)
	}

	p.Tiered = &tieredOffsets{LocalStart: start.Offset, LastUploaded: last.Offset}
	return nil
}

type producerRow struct {
	ID    int64
	Epoch int16
	Last  time.Time
	Open  int64 // first offset of the open transaction, or -1
}

// maxProducersShown is the maximum number of listed producers.
const maxProducersShown = 100

func (c *Console) partitionPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := c.describeTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	number, err := strconv.ParseInt(r.PathValue("partition"), 10, 32)
	part, ok := d.Partitions[int32(number)]
	if err != nil || !ok {
		return nil, notFound("topic " + d.Topic + " has no partition " + strconv.Quote(r.PathValue("partition")))
	}

	name := d.Topic + "-" + strconv.FormatInt(number, 10)
	page := &pageData{Title: name, Section: "topics", RefreshSeconds: 5}

	offsets, err := fetchLogOffsets(ctx, client, partitionsOf(d))
	page.addWarning("cannot load some offsets and sizes", err)
	stats := offsets.statsFor(topicPartition{Topic: d.Topic, Partition: part.Partition})

	use, err := loadTopicTraffic(ctx, client, d.Topic)
	stats.Rate = use.Usage.PartitionRate(part.Partition)
	if stats.Rate < 0 {
		page.addWarning("cannot load the rate", err)
	}
	view := &partitionView{partitionRow: partitionRowOf(part, stats)}
	page.Body = view

	if err := c.authorizeClusterSection(r); err != nil {
		page.addWarning("replica status is hidden", err)
	} else {
		members, err := c.options.Node.Topic(ctx, d.Topic)
		page.addWarning("cannot load replica status", err)
		view.Members = slices.DeleteFunc(members, func(m node.ReplicaStatus) bool {
			return m.Partition != part.Partition
		})
		view.Issues = slices.DeleteFunc(c.options.Node.Health(ctx).Problems, func(x clusterhealth.Problem) bool {
			return x.Partition != name
		})
	}

	settings, _ := describeVisibleSettings(ctx, client, d.Topic) // a failure hides tiered offsets
	isTiered := func(s setting) bool { return s.Name == "remote.storage.enable" && s.Value == "true" }
	if slices.ContainsFunc(settings[d.Topic], isTiered) {
		page.addWarning("cannot load tiered storage offsets", view.addTieredOffsets(ctx, client))
	}

	if client.permissions.Topic(d.Topic).Read() {
		err := view.addProducers(ctx, client)
		page.addWarning("cannot list producers", err)
		view.ProducersLoaded = err == nil
	}
	return page, nil
}

func (p *partitionView) addProducers(ctx context.Context, client *userClient) error {
	set := kadm.TopicsSet{}
	set.Add(p.Topic, p.Partition)
	found, err := client.DescribeProducers(ctx, set)
	if err != nil {
		return err
	}
	if err := found[p.Topic].Partitions[p.Partition].Err; err != nil {
		return err
	}

	for _, x := range found.SortedProducers() {
		p.Producers = append(p.Producers, producerRow{
			ID:    x.ProducerID,
			Epoch: x.ProducerEpoch,
			Last:  time.UnixMilli(x.LastTimestamp),
			Open:  x.CurrentTxnStartOffset,
		})
	}

	slices.SortStableFunc(p.Producers, func(a, b producerRow) int {
		return cmp.Or(cmp.Compare(boolToInt(b.Open >= 0), boolToInt(a.Open >= 0)), b.Last.Compare(a.Last))
	})
	if len(p.Producers) > maxProducersShown {
		p.Omitted = len(p.Producers) - maxProducersShown
		p.Producers = p.Producers[:maxProducersShown]
	}
	return nil
}

// formatRole returns the display text for a replica's Raft role.
func formatRole(m node.ReplicaStatus) string {
	if m.Pending {
		return strings.TrimSpace(m.Role + ", pending")
	}
	if m.Leaving {
		return m.Role + ", leaving"
	}
	return m.Role
}
