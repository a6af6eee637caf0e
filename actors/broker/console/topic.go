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

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/node/health"
)

// topicView is one topic.
type topicView struct {
	topicRow
	ID       string
	Rows     []partitionRow
	Settings []setting // that were set
	Others   []setting // at their defaults
	pager
}

type partitionRow struct {
	Topic         string
	Partition     int32
	Leader, Epoch int32 // -1: none
	Replicas      []replicaCell
	logStats
}

// replicaCell is a replica in the row of its partition.
type replicaCell struct {
	Node          int32
	Leads, InSync bool
}

func partitionRowOf(p kadm.PartitionDetail, e logStats) partitionRow {
	row := partitionRow{Topic: p.Topic, Partition: p.Partition, Leader: p.Leader, Epoch: p.LeaderEpoch, logStats: e}
	for _, n := range p.Replicas {
		row.Replicas = append(row.Replicas, replicaCell{n, n == p.Leader, slices.Contains(p.ISR, n)})
	}
	return row
}

// topicNamed is a topic that a path names.
func topicNamed(ctx context.Context, client *asker, r *http.Request) (kadm.TopicDetail, error) {
	name := r.PathValue("topic")
	all, err := client.ListTopicsWithInternal(ctx, name)
	if err != nil {
		return kadm.TopicDetail{}, err
	}
	d := all[name]
	if errors.Is(d.Err, kerr.UnknownTopicOrPartition) || d.Topic == "" {
		return d, notFound("there is no topic " + strconv.Quote(name) + ", or you may not know of it")
	}
	return d, d.Err
}

func (c *Console) topicPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	d, err := topicNamed(ctx, client, r)
	if err != nil {
		return nil, err
	}
	p := &topicView{ID: base64.RawURLEncoding.EncodeToString(d.ID[:]), topicRow: topicRow{Name: d.Topic, Partitions: len(d.Partitions), Replicas: d.Partitions.NumReplicas(), Internal: d.IsInternal}}
	v := &pageData{Title: d.Topic, Section: "topics", Body: p, RefreshSeconds: 5}
	all, err := fetchLogOffsets(ctx, client, partitionsOf(d))
	v.addWarning("offsets and sizes are not all known", err)
	set, err := settingsOf(ctx, client, d.Topic)
	v.addWarning("settings are not known", err)
	for _, s := range set[d.Topic] {
		if s.Set {
			p.Settings = append(p.Settings, s)
		} else {
			p.Others = append(p.Others, s)
		}
	}
	rows := make([]partitionRow, 0, len(d.Partitions))
	for _, one := range d.Partitions.Sorted() {
		e := all.statsFor(topicPartition{d.Topic, one.Partition})
		p.add(e)
		rows = append(rows, partitionRowOf(one, e))
	}
	p.pager, p.Rows = turn(r, rows)
	return v, nil
}

// partitionView is one partition.
type partitionView struct {
	partitionRow
	Members   []node.ReplicaStatus
	Wrong     []health.Problem
	Producers []producerRow // the latest first
	More      int           // producers that are not shown
}

type producerRow struct {
	ID    int64
	Epoch int16
	Last  time.Time
	Open  int64 // offset at which its open transaction began; -1: none is open
}

// shownProducers is how many producers a page has.
const shownProducers = 100

func (c *Console) partitionPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	d, err := topicNamed(ctx, client, r)
	if err != nil {
		return nil, err
	}
	number, err := strconv.ParseInt(r.PathValue("partition"), 10, 32)
	one, ok := d.Partitions[int32(number)]
	if err != nil || !ok {
		return nil, notFound("topic " + d.Topic + " has no partition " + strconv.Quote(r.PathValue("partition")))
	}
	name := d.Topic + "-" + strconv.FormatInt(number, 10)
	v := &pageData{Title: name, Section: "topics", RefreshSeconds: 5}
	all, err := fetchLogOffsets(ctx, client, partitionsOf(d))
	v.addWarning("offsets and sizes are not all known", err)
	p := &partitionView{partitionRow: partitionRowOf(one, all.statsFor(topicPartition{d.Topic, one.Partition}))}
	v.Body = p
	if err := c.maySeeToo(r); err != nil {
		v.addWarning("how its replicas are is not told", err)
	} else {
		members, err := c.options.Node.Topic(ctx, d.Topic)
		v.addWarning("how its replicas are is not known", err)
		p.Members = slices.DeleteFunc(members, func(m node.ReplicaStatus) bool { return m.Partition != one.Partition })
		p.Wrong = slices.DeleteFunc(c.options.Node.Health(ctx).Problems, func(x health.Problem) bool { return x.Partition != name })
	}
	v.addWarning("who writes to it is not known", p.addProducers(ctx, client))
	return v, nil
}

func (p *partitionView) addProducers(ctx context.Context, client *asker) error {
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
		p.Producers = append(p.Producers, producerRow{x.ProducerID, x.ProducerEpoch, time.UnixMilli(x.LastTimestamp), x.CurrentTxnStartOffset})
	}
	slices.SortStableFunc(p.Producers, func(a, b producerRow) int {
		return cmp.Or(cmp.Compare(boolToInt(b.Open >= 0), boolToInt(a.Open >= 0)), b.Last.Compare(a.Last))
	})
	if len(p.Producers) > shownProducers {
		p.Producers, p.More = p.Producers[:shownProducers], len(p.Producers)-shownProducers
	}
	return nil
}

// role is what a member is, in words.
func role(m node.ReplicaStatus) string {
	if m.Pending {
		return strings.TrimSpace(m.Role + ", coming")
	}
	return m.Role
}
