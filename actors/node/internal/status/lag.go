package status

import (
	"context"
	"sync"
	"time"

	"github.com/troupe-mq/troupe/actors/coordinator"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/group"
	"github.com/troupe-mq/troupe/protocol/group/offsets"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// GroupReading is how a consumer group that this node coordinates is.
type GroupReading struct {
	Group   string        `json:"Group"`
	Kind    string        `json:"Kind"` // Kafka's, as is State
	State   string        `json:"State"`
	Members int           `json:"Members"`
	Epoch   int32         `json:"Epoch"`  // it grows with every change of who reads what
	Age     time.Duration `json:"Age"`    // of its assignment, 0 if that is not known
	Places  int           `json:"Places"` // committed offsets that it has
	Lags    []LagReading  `json:"Lags"`   // of those whose partition's leader answered in time
}

// LagReading is how far a group is behind the end of one partition.
type LagReading struct {
	Topic     string `json:"Topic"`
	Partition int32  `json:"Partition"`
	// from the committed offset, or the log's start if that is later, to the high watermark
	Records int64 `json:"Records"`
	// age of the first of those records by its timestamp: 0 if there is none, -1 if it could not be
	// read in time
	Behind time.Duration `json:"Behind"`
}

// place is an offset in a shard's log, and end what its leader says of it. JSON on the wire.
type (
	place struct {
		RaftGroup storage.RaftGroupID `json:"Shard"`
		Offset    int64               `json:"Offset"`
	}
	end struct {
		Known bool  `json:"Known"` // the asked node leads the shard
		Start int64 `json:"Start"`
		End   int64 `json:"End"`
		Time  int64 `json:"Time"` // of the record at the place, in ms since the epoch; -1 if there is none
		// Stable is where the first open transaction begins, End if there is none.
		Stable int64 `json:"Stable"`
	}
)

// lagTimes remembers the timestamps of records that groups stand at, so that a group that stands
// still costs nothing.
type lagTimes struct {
	mu    sync.Mutex
	known map[place]int64
}

// lag is how many records lie between a committed offset and the end. What was trimmed is not there
// to be read.
func (e end) lag(committed int64) int64 { return max(e.End-max(committed, e.Start), 0) }

const lagTimesKept = 10_000

func (l *lagTimes) get(p place) (int64, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	t, ok := l.known[p]
	return t, ok
}

func (l *lagTimes) put(p place, t int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.known == nil {
		l.known = make(map[place]int64)
	}
	for other := range l.known { // any one: the rest still saves its reads
		if len(l.known) >= lagTimesKept {
			delete(l.known, other)
		}
		break
	}
	l.known[p] = t
}

// led is what a replica here shows that leads a shard, nil if none does.
func (o *Observer) led(s storage.RaftGroupID) *replica.View {
	ref := o.Replicas.Get(s)
	if ref == nil {
		return nil
	}
	if v := ref.View(); v.Role == replica.Leader {
		return v
	}
	return nil
}

// endIn tells how far behind the end of a log that is led here a place is. The record's time may
// have to be read from the store, which is not begun any more once ctx has ended.
func (l *lagTimes) endIn(ctx context.Context, v *replica.View, p place) end {
	if v == nil {
		return end{}
	}
	e := end{Known: true, Start: v.LogStart, End: v.HighWatermark, Time: -1, Stable: v.LastStable}
	if p.Offset >= v.HighWatermark {
		return e
	}
	p.Offset = max(p.Offset, v.LogStart)
	if t, ok := l.get(p); ok {
		e.Time = t
	} else if ctx.Err() != nil {
		return e
	} else if t, ok, err := v.TimeAt(p.Offset); err == nil && ok {
		e.Time = t
		l.put(p, t)
	}
	return e
}

// endsQuestion asks how far behind the ends of their logs places are, in shards that the asked node
// leads.
var endsQuestion = rpc.Method[[]place, []end]{Name: "ends"}

func (o *Observer) ends(_ metadata.NodeID, places []place) ([]end, error) {
	return o.lagTimes.ends(o.here, o.led, places), nil
}

// ends is endIn for many places, in views that led returns.
func (l *lagTimes) ends(here *nodectx.Node, led func(storage.RaftGroupID) *replica.View, places []place) []end {
	ctx, cancel := here.Timeout(here.Context, readsWithin)
	defer cancel()
	return l.endsUntil(ctx, led, places)
}

// endsUntil is ends with times that are read until ctx ends.
func (l *lagTimes) endsUntil(ctx context.Context, led func(storage.RaftGroupID) *replica.View, places []place) []end {
	all := make([]end, len(places))
	for i, p := range places {
		all[i] = l.endIn(ctx, led(p.RaftGroup), p)
	}
	return all
}

// survey asks the coordinators on this node for their groups. Those that do not answer in half of
// the time are left out: the rest is for the leaders of what the groups read.
func (o *Observer) survey(ctx context.Context) []offsets.Surveyed {
	ctx, cancel := o.here.Timeout(ctx, partWithin/2)
	defer cancel()
	topics := coordinator.TopicLookup(o.here.Image())
	answers := nodectx.NewCollector[offsets.Surveyed]()
	answers.Expect(o.Groups.DoAll(
		func(_ int64, c *group.Coordinator) { answers.Add(c.Survey(topics)...) },
		func(*protocol.Error) { answers.Add() }))
	return answers.Wait(ctx, o.here)
}

// readGroups tells how the groups coordinated here are. Partitions whose leader does not answer in
// time are left out.
func (o *Observer) readGroups(ctx context.Context) []GroupReading {
	surveyed := o.survey(ctx)
	ends := o.gatherEnds(ctx, surveyed)
	image, now := o.here.Image(), o.here.Now().UnixMilli()
	groups := make([]GroupReading, 0, len(surveyed))
	for _, s := range surveyed {
		g := GroupReading{Group: s.Group, Kind: s.Kind, State: s.State, Members: s.Members, Epoch: s.Epoch, Places: len(s.Offsets)}
		if s.Assigned > 0 {
			g.Age = time.Duration(max(now-s.Assigned, 0)) * time.Millisecond
		}
		for _, at := range s.Offsets {
			p := image.Partition(at.Topic, at.Partition)
			if p == nil {
				continue
			}
			e, ok := ends[place{p.RaftGroup, at.Offset}]
			if !ok || !e.Known {
				continue
			}
			lag := LagReading{Topic: at.Topic, Partition: at.Partition, Records: e.lag(at.Offset)}
			if e.Time >= 0 {
				lag.Behind = time.Duration(max(now-e.Time, 0)) * time.Millisecond
			} else if lag.Records > 0 {
				lag.Behind = -1
			}
			g.Lags = append(g.Lags, lag)
		}
		groups = append(groups, g)
	}
	o.follow(groups)
	return groups
}
