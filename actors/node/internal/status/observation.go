package status

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/instrument/latency"
	"github.com/troupe-mq/troupe/actors/kafka/clientmetrics"
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/node/internal/logmgr"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/node/internal/txnmgr"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
)

// Observation is what can be measured of a node at one moment. It is gathered when somebody asks:
// between two observations measuring costs counters only. Not to be changed.
type Observation struct {
	Status
	Version  string
	Image    *metadata.Image
	NodesUp  int              // of those registered, this one included
	Replicas []ReplicaReading // that run here and answered in time, in order of topic and partition
	// Gone is what replicas counted that are not among those: they do not run here any more, or did
	// not answer in time. By topic; "" is of topics that are not there any more.
	Gone   map[string]replica.Counters
	Meters *replica.Metrics
	Stages *latency.Recorder
	Server server.Reading
	Peers  []transport.PeerStats
	Groups []GroupReading // coordinated here

	PeersRefused uint64 // connections between nodes whose other side did not prove who it is

	GroupBytes       int64 // what groups take in memory, about
	GroupsUnreadable int64 // records that could not be read when groups were loaded

	Transactions txnmgr.Reading         // coordinated here
	Letters      deadletter.Written     // of share groups, for records in partitions that are led here
	Shares       sharepartition.Reading // partitions that are led here, as share groups have them

	ClientMetrics clientmetrics.Reading // of clients that send them here

	// of clients that quotas apply to: those that were throttled longest, ClientsShown of each kind
	Quotas []quota.Use

	JournalWrites int   // that wait for a transaction
	JournalBytes  int64 // of entry data in them
	Store         storage.Usage
	SetAside      []storage.QuarantinedStore // damaged stores that were put aside
	Scrub         logmgr.ScrubStats
}

// ReplicaReading is one replica of this node.
type ReplicaReading struct {
	Topic     string // __meta for the metadata
	Partition int32
	Wanted    int // replicas that should be in sync: those that vote, or shall
	Standing  replica.Status
	View      *replica.View

	total *replica.FinalCounters
}

// ClientsShown is of how many clients it is shown what they use, by kind of quota: clients choose
// their ids, and each is a series.
const ClientsShown = 50

// observeWithin is how long an observation waits for actors and for other nodes.
const observeWithin = 500 * time.Millisecond

// partWithin is how long its parts are gathered that take several to answer: what some said is to
// arrive though others are silent.
const partWithin = observeWithin * 4 / 5

// readsWithin is how long times of records are read for it from the store: what was found is to
// arrive while somebody waits. It is remembered, so that the next observation gets further.
const readsWithin = observeWithin / 2

// Observe returns an observation that is begun from now on. One is made at a time, for all who ask
// meanwhile.
func (o *Observer) Observe(context.Context) *Observation {
	return o.observations.get(o.here, o.observe)
}

func (o *Observer) observe() *Observation {
	ctx, cancel := o.here.Timeout(o.here.Context, observeWithin)
	defer cancel()
	seen := &Observation{
		Status: o.Status(), Version: o.Version, Image: o.here.Image(),
		Meters: o.Meters, Stages: o.Stages, Store: o.Disk.Usage(), SetAside: storage.QuarantinedStores(o.Disk), Scrub: o.Upkeep.ScrubStats(),
		Server: o.Server.Read(), Peers: o.here.Transport.Stats(), PeersRefused: o.here.Transport.RejectedConnections(),
	}
	seen.GroupBytes, seen.GroupsUnreadable = o.Groups.Bytes(), o.Groups.CorruptRecords()
	seen.Letters = o.Letters()
	seen.Quotas = o.Quotas.Most(ClientsShown)
	seen.ClientMetrics = o.ClientMetrics.Read()
	seen.JournalWrites, seen.JournalBytes = o.Journal.Queued()
	for id := range seen.Image.Nodes {
		if o.here.Alive(id) {
			seen.NodesUp++
		}
	}
	held := nodectx.NewCollectorExpecting[txnmgr.Reading](1)
	o.aside(ctx, partWithin, func(ctx context.Context) { held.Add(o.Transactions.Read(ctx)) })
	shared := nodectx.NewCollectorExpecting[sharepartition.Reading](1)
	o.aside(ctx, readsWithin, func(ctx context.Context) { shared.Add(o.Shares(ctx)) })
	groups := nodectx.NewCollectorExpecting[GroupReading](1)
	o.aside(ctx, partWithin, func(ctx context.Context) { groups.Add(o.readGroups(ctx)...) })
	seen.Replicas = o.readReplicas(ctx, seen.Image, o.Replicas.All())
	seen.Gone = o.tally.rest(seen.Replicas, seen.Image)
	seen.Groups = groups.Wait(ctx, o.here)
	if read := held.Wait(ctx, o.here); len(read) > 0 {
		seen.Transactions = read[0]
	}
	if read := shared.Wait(ctx, o.here); len(read) > 0 {
		seen.Shares = read[0]
	}
	return seen
}

// aside gathers a part of an observation, for less time than the observation waits for it.
func (o *Observer) aside(ctx context.Context, within time.Duration, gather func(context.Context)) {
	o.here.StartTask(func() {
		short, cancel := o.here.Timeout(ctx, within)
		defer cancel()
		gather(short)
	})
}

// readReplicas asks replicas where they stand.
func (o *Observer) readReplicas(ctx context.Context, image *metadata.Image, running []*replica.Ref) []ReplicaReading {
	answers := nodectx.NewCollectorExpecting[replica.Status](len(running))
	refs := make(map[storage.RaftGroupID]*replica.Ref, len(running))
	for _, ref := range running {
		refs[ref.RaftGroup] = ref
		ref.Send(&replica.GetStatus{Done: func(s replica.Status) { answers.Add(s) }, OnStopped: func() { answers.Add() }})
	}
	all := make([]ReplicaReading, 0, len(running))
	for _, s := range answers.Wait(ctx, o.here) {
		if r, ok := readingOf(image, s); ok {
			ref := refs[s.RaftGroup]
			r.View, r.total = ref.View(), ref.FinalCounters
			all = append(all, r)
		}
	}
	slices.SortFunc(all, func(a, b ReplicaReading) int {
		return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return all
}

// readingOf tells of which partition a replica is, and how many of it should be in sync. Learners
// and readers never count as that. False if the partition was deleted meanwhile.
func readingOf(image *metadata.Image, s replica.Status) (ReplicaReading, bool) {
	if s.RaftGroup == metadata.MetaRaftGroup {
		return ReplicaReading{Topic: nodectx.MetaTopic, Wanted: s.Voters, Standing: s}, true
	}
	p := image.RaftGroup(s.RaftGroup)
	if p == nil {
		return ReplicaReading{}, false
	}
	return ReplicaReading{Topic: p.Topic, Partition: p.Index, Wanted: p.ReplicationFactor(), Standing: s}, true
}
