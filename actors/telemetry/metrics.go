package telemetry

import (
	"runtime"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/actors/monitoring/latency"
	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/sharepartition"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/protocol/coordination/group/offsets"
	"github.com/troupe-mq/troupe/protocol/memshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var partitionFamilies = []metricFamily{
	{"troupe.produce.records", counter, "{record}", partitionLabels,
		"Total number of records committed while this node led the partition.",
		readReplicaCounter(func(c replica.Counters) uint64 { return c.Records })},
	{"troupe.produce.bytes", counter, "By", partitionLabels,
		"Total size of the record batches committed while this node led the partition, in bytes.",
		readReplicaCounter(func(c replica.Counters) uint64 { return c.Bytes })},
	{"troupe.fetch.bytes", counter, "By", partitionLabels,
		"Total size of the record batches returned to consumers, in bytes.",
		readReplicaCounter(func(c replica.Counters) uint64 { return c.FetchedBytes })},
	{"troupe.fetch.deleted", counter, "{fetch}", partitionLabels,
		"Total number of fetches more than 16 offsets below the log start, whose consumers missed these offsets.",
		readReplicaCounter(func(c replica.Counters) uint64 { return c.FetchesOfDeleted })},
	{"troupe.partition.high_watermark", gauge, "{offset}", partitionLabels,
		"High watermark: the offset after this replica's last committed record. Aggregation: sum.",
		readPerReplica(aggregateSum, func(r *node.ReplicaStats) (float64, bool) {
			return float64(r.View.HighWatermark), r.Topic != node.MetaTopic
		})},
	{"troupe.partition.log_start_offset", gauge, "{offset}", partitionLabels,
		"Log start offset: the oldest retained offset. Aggregation: sum.",
		readPerReplica(aggregateSum, func(r *node.ReplicaStats) (float64, bool) {
			return float64(r.View.LogStart), r.Topic != node.MetaTopic
		})},
	{"troupe.partition.requests_waiting", gauge, "{request}", partitionLabels,
		"Number of requests that the replica has accepted but not completed. Aggregation: sum.",
		readReplicaStatus(aggregateSum, func(s *replica.Status) float64 { return float64(s.Waiting) })},
	{"troupe.partitions.under_replicated", gauge, "{partition}", nil,
		"Number of partitions led by this node with fewer in-sync replicas than assigned.", underReplicated},
	{"troupe.replicas.quarantined", gauge, "{replica}", nil,
		"Number of replicas on this node that are out of service because their stored state " +
			"is corrupt or cannot be verified.",
		readScalar(func(o *node.Observation) int64 { return o.Quarantined })},
}

func underReplicated(r *scrapeData, p *pointSet) {
	n := 0
	for i := range r.Replicas {
		s := &r.Replicas[i]
		leadsPartition := s.Status.RaftGroup != metadata.MetaRaftGroup && s.Status.Established
		if leadsPartition && s.Status.InSync < s.Wanted {
			n++
		}
	}
	p.addValue(float64(n))
}

var requestFamilies = []metricFamily{
	{"troupe.requests", counter, "{request}", []string{"api", "error"},
		"Total number of completed Kafka requests, by API and the first error code in the response. A series " +
			"appears with its first request, which rate() therefore misses.",
		func(r *scrapeData, p *pointSet) {
			for _, a := range r.Server.Requests {
				p.addValue(float64(a.Latency.Count), kmsg.NameForKey(a.Key), errorName(a.Code))
			}
		}},
	{"troupe.api.requests", counter, "{request}", []string{"api"},
		"Total number of completed Kafka requests, by API. Every series starts at zero.",
		countRequestsByAPI(func(server.RequestStats) bool { return true })},
	{"troupe.request.errors", counter, "{request}", []string{"error"},
		"Total number of Kafka requests with an error, by the first error code in the response. Every series " +
			"starts at zero.", countRequestsByError},
	{"troupe.request.failures", counter, "{request}", []string{"api"},
		"Total number of Kafka requests that failed because of a server fault, by API. Excludes client " +
			"errors, redirects and normal protocol steps.", countRequestsByAPI(isServerFault)},
	{"troupe.request.duration", histogram, "s", []string{"api", "error"},
		"Time from reading a Kafka request to writing its response, in seconds, by API " +
			"and error code. Includes intentional waits in Fetch and JoinGroup. Traced requests are exemplars.",
		func(r *scrapeData, p *pointSet) {
			for _, a := range r.Server.Requests {
				p.histograms = append(p.histograms, histogramPoint{
					counts:    a.Latency,
					layout:    secondBuckets,
					exemplars: a.Exemplars,
					labels:    []string{kmsg.NameForKey(a.Key), errorName(a.Code)},
				})
			}
		}},
	{"troupe.request.bytes", counter, "By", nil, "Total size of Kafka requests received, in bytes.",
		readScalar(func(o *node.Observation) uint64 { return o.Server.BytesIn })},
	{"troupe.response.bytes", counter, "By", nil, "Total size of Kafka responses sent, in bytes.",
		readScalar(func(o *node.Observation) uint64 { return o.Server.BytesOut })},
	{"troupe.request.bytes_in_flight", gauge, "By", nil,
		"Size of the Kafka requests being read or processed, in bytes. Limited by queued.max.request.bytes.",
		readScalar(func(o *node.Observation) int64 { return o.Server.InFlightBytes })},
	{"troupe.in_flight", gauge, "{resource}", []string{"resource"},
		"Resources currently held for clients, by resource type. All values are zero on a " +
			"node without clients.", func(r *scrapeData, p *pointSet) {
			for name, n := range r.InFlight {
				p.addValue(float64(n), name)
			}
		}},
	{"troupe.connections", gauge, "{connection}", nil, "Number of open Kafka client connections.",
		readScalar(func(o *node.Observation) int { return o.Server.Connections })},
	{"troupe.connections.accepted", counter, "{connection}", nil, "Total number of accepted Kafka client connections.",
		readScalar(func(o *node.Observation) uint64 { return o.Server.Accepted })},
	{"troupe.connection.errors", counter, "{connection}", nil,
		"Total number of client connections closed because of an invalid request or an " +
			"authentication timeout.", readScalar(func(o *node.Observation) uint64 { return o.Server.ClosedOnError })},
	{"troupe.connections.rejected", counter, "{connection}", nil,
		"Total number of client connections rejected because of max.connections, " +
			"max.connections.per.ip or the file descriptor limit.",
		readScalar(func(o *node.Observation) uint64 { return o.Server.Rejected })},
	{"troupe.connections.evicted", counter, "{connection}", nil,
		"Total number of client connections evicted for new connections because of " +
			"max.connections or the file descriptor limit.",
		readScalar(func(o *node.Observation) uint64 { return o.Server.Evicted })},
	{"troupe.logins", counter, "{login}", []string{"listener", "mechanism", "result"},
		"Total number of authentication attempts, by listener, mechanism and result (success, failure). The " +
			"mechanism TLS counts handshakes.", func(r *scrapeData, p *pointSet) {
			for o, n := range r.Server.Security.Outcomes {
				result := "failure"
				if o.Result == "ok" {
					result = "success"
				}
				p.addValue(float64(n), o.Listener, o.Mechanism, result)
			}
		}},
	{"troupe.certificate.not_after", gauge, "s", []string{"certificate"},
		"Earliest expiry time in each of this node's certificate chains, in seconds since the Unix epoch.",
		func(r *scrapeData, p *pointSet) {
			for _, c := range r.Server.Security.Certificates {
				p.addValue(float64(c.NotAfter.Unix()), c.Name)
			}
		}},
	{"troupe.produce.stage.duration", histogram, "s", []string{"stage"},
		"Produce latency by stage, in seconds. In order, the stages are check, queue, " +
			"stage, wait, sync, replicate, apply and response; request is the total.",
		func(r *scrapeData, p *pointSet) {
			c := r.Stages.Read()
			for _, stage := range []string{
				"check", "queue", "stage", "wait", "sync", "replicate", "apply", "response", "request",
			} {
				p.addHistogram(c[stage], secondBuckets, stage)
			}
		}},
}

// errorName returns Kafka's name for an error code.
func errorName(code int16) string {
	if code == 0 {
		return "NONE"
	}
	if e := kerr.TypedErrorForCode(code); e != nil {
		return e.Message
	}
	return strconv.Itoa(int(code))
}

var groupFamilies = []metricFamily{
	{"troupe.share.dead_letters", counter, "{record}", []string{"outcome"},
		"Total number of share group dead-letter records from partitions led by this node, by " +
			"outcome (written, lost). The node's log identifies lost records.", func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.DeadLetters.Written), "written")
			p.addValue(float64(r.DeadLetters.Dropped), "lost")
		}},
	{"troupe.share.deliveries", counter, "{record}", []string{"redelivery"},
		"Total number of records delivered to share group members, as first deliveries or redeliveries.",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Shares.FirstDeliveries), "false")
			p.addValue(float64(r.Shares.Redeliveries), "true")
		}},
	{"troupe.share.locked_records", gauge, "{record}", []string{"group"},
		"Number of records currently acquired by share group members in partitions led by " +
			"this node. Groups beyond the first 1,000 are combined as (others).",
		readPerShareGroup(func(g *sharepartition.GroupStats) float64 { return float64(g.Locked) })},
	{"troupe.share.oldest", gauge, "s", []string{"group"},
		"Age of the share group's oldest unfinished record in partitions led by this node, in " +
			"seconds since the record timestamp. Excludes records scheduled for later delivery.",
		readPerShareGroup(func(g *sharepartition.GroupStats) float64 { return g.Oldest.Seconds() })},
	{"troupe.groups", gauge, "{group}", []string{"state"}, "Number of groups that this node coordinates, by state.",
		func(r *scrapeData, p *pointSet) {
			if !r.GroupsComplete {
				return
			}

			totals := make(map[string]int)
			for _, g := range r.Groups {
				totals[g.State]++
			}
			for _, state := range []string{
				"Empty", "PreparingRebalance", "CompletingRebalance", "Stable", "Assigning", "Reconciling", "NotReady",
			} {
				p.addValue(float64(totals[state]), state)
			}
		}},
	{"troupe.groups.by_type", gauge, "{group}", []string{"type"},
		"Number of groups that this node coordinates, by group type.",
		sumByGroupType(func(*node.GroupStats) int { return 1 })},
	{"troupe.group.members_by_type", gauge, "{member}", []string{"type"},
		"Number of members in the groups that this node coordinates, by group type.",
		sumByGroupType(func(g *node.GroupStats) int { return g.Members })},
	{"troupe.group.epoch", gauge, "{epoch}", []string{"group"},
		"Group epoch, or generation for a classic group, which increases with each rebalance. " +
			"The (others) series is the maximum.", func(r *scrapeData, p *pointSet) {
			for _, g := range r.reportedGroups {
				p.addValue(float64(g.Epoch), g.Group)
			}
		}},
	{"troupe.group.assignment_age", gauge, "s", []string{"group"},
		"Age of the group's current assignment, in seconds. Not reported for classic groups " +
			"or before the first assignment. The (others) series is the maximum.", func(r *scrapeData, p *pointSet) {
			for _, g := range r.reportedGroups {
				if g.Age > 0 {
					p.addValue(g.Age.Seconds(), g.Group)
				}
			}
		}},
	{"troupe.group.bytes", gauge, "By", nil,
		"Estimated memory used by group state and committed offsets, in bytes. Limited to " +
			memshare.Groups.String() + " of the node's memory, plus a reserve.",
		readScalar(func(o *node.Observation) int64 { return o.GroupBytes })},
	{"troupe.group.unreadable_records", counter, "{record}", nil,
		"Total number of __consumer_offsets records that could not be decoded while loading groups.",
		readScalar(func(o *node.Observation) int64 { return o.GroupsUnreadable })},
	{"troupe.coordinators.stuck", gauge, "{coordinator}", nil,
		"Number of group, transaction and share coordinators on this node that have work but make no progress.",
		readScalar(func(o *node.Observation) int { return o.StuckCoordinators })},
	{"troupe.group.members", gauge, "{member}", []string{"group"},
		"Number of group members, reported by the coordinator. Groups beyond the first 1,000 " +
			"on a node are combined as (others).", func(r *scrapeData, p *pointSet) {
			for _, g := range r.reportedGroups {
				p.addValue(float64(g.Members), g.Group)
			}
		}},
}

// sumByGroupType returns a collector that sums a value for each group type.
func sumByGroupType(get func(*node.GroupStats) int) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		if !r.GroupsComplete {
			return
		}

		totals := make(map[string]int)
		for i := range r.Groups {
			totals[r.Groups[i].Kind] += get(&r.Groups[i])
		}
		for _, kind := range []string{offsets.Classic, offsets.Consumer, offsets.Share, offsets.Streams} {
			p.addValue(float64(totals[kind]), kind)
		}
	}
}

// readPerShareGroup returns a collector for the share groups that consume local partitions.
func readPerShareGroup(get func(*sharepartition.GroupStats) float64) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		for i := range r.reportedShareGroups {
			p.addValue(get(&r.reportedShareGroups[i]), r.reportedShareGroups[i].Group)
		}
	}
}

var groupCommitFamilies = []metricFamily{
	{"troupe.group_commit.batches", counter, "{commit}", nil,
		"Total number of storage group commits, each with one fsync.", readScalar(func(o *node.Observation) uint64 {
			return o.Stages.Sync.Read().Count
		})},
	{"troupe.group_commit.sync.duration", histogram, "s", nil,
		"Time to write and fsync one storage group commit, in seconds.",
		readHistogram(secondBuckets, func(o *node.Observation) *latency.Histogram { return &o.Stages.Sync })},
	{"troupe.group_commit.wait.duration", histogram, "s", nil,
		"Time that a storage write waits for its group commit to start, in seconds.",
		readHistogram(secondBuckets, func(o *node.Observation) *latency.Histogram { return &o.Stages.Wait })},
	{"troupe.group_commit.batch.writes", histogram, "{write}", nil, "Number of storage writes per group commit.",
		readHistogram(countBuckets, func(o *node.Observation) *latency.Histogram { return &o.Stages.GroupWrites })},
	{"troupe.group_commit.batch.bytes", histogram, "By", nil, "Size of the Raft entry data per group commit, in bytes.",
		readHistogram(byteBuckets, func(o *node.Observation) *latency.Histogram { return &o.Stages.GroupBytes })},
	{"troupe.group_commit.queue.writes", gauge, "{write}", nil, "Number of storage writes queued for group commit.",
		readScalar(func(o *node.Observation) int { return o.QueuedWrites })},
	{"troupe.group_commit.queue.bytes", gauge, "By", nil,
		"Size of the Raft entry data queued for group commit, in bytes.",
		readScalar(func(o *node.Observation) int64 { return o.QueuedWriteBytes })},
}

var trafficClassLabels = []string{"peer", "traffic_class"}

// classStats holds the counters of one traffic class of a peer connection.
type classStats = transport.ClassStats

// readPerTrafficClass returns a collector with one series per peer and traffic class.
func readPerTrafficClass(get func(*classStats) float64) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		for _, peer := range r.Peers {
			for i := range peer.Classes {
				p.addValue(get(&peer.Classes[i]), strconv.Itoa(int(peer.Peer)), peer.Classes[i].Name)
			}
		}
	}
}

var remoteFamilies = []metricFamily{
	{"troupe.peer.up", gauge, "{status}", []string{"peer"}, "1 if the connection to the peer is up, otherwise 0.",
		func(r *scrapeData, p *pointSet) {
			for _, peer := range r.Peers {
				p.addValue(boolToFloat(peer.Up), strconv.Itoa(int(peer.Peer)))
			}
		}},
	{"troupe.peer.authentication_failures", counter, "{connection}", nil,
		"Total number of inbound and outbound peer connections rejected because the peer " +
			"failed mutual TLS authentication (peer.tls).",
		readScalar(func(o *node.Observation) uint64 { return o.RejectedPeerConns })},
	{"troupe.peer.frames_sent", counter, "{frame}", trafficClassLabels,
		"Total number of frames sent to the peer, by traffic class (control: votes, " +
			"heartbeats and RPCs; bulk: entries and snapshots).", readPerTrafficClass(func(l *classStats) float64 {
			return float64(l.FramesSent)
		})},
	{"troupe.peer.frames_received", counter, "{frame}", trafficClassLabels,
		"Total number of frames received from the peer, by traffic class.",
		readPerTrafficClass(func(l *classStats) float64 { return float64(l.FramesReceived) })},
	{"troupe.peer.bytes_sent", counter, "By", trafficClassLabels,
		"Total size of the frames sent to the peer, in bytes.", readPerTrafficClass(func(l *classStats) float64 {
			return float64(l.BytesSent)
		})},
	{"troupe.peer.bytes_received", counter, "By", trafficClassLabels,
		"Total size of the frames received from the peer, in bytes.", readPerTrafficClass(func(l *classStats) float64 {
			return float64(l.BytesReceived)
		})},
	{"troupe.peer.messages_dropped", counter, "{message}", trafficClassLabels,
		"Total number of Raft messages dropped because the peer connection was down or its " +
			"flow control window was full.", readPerTrafficClass(func(l *classStats) float64 {
			return float64(l.Dropped)
		})},
	{"troupe.peer.bytes_in_flight", gauge, "By", trafficClassLabels,
		"Number of bytes sent to the peer but not yet acknowledged.", readPerTrafficClass(func(l *classStats) float64 {
			return float64(l.InFlightBytes)
		})},
	{"troupe.peer.snapshot_messages_received", counter, "{message}", []string{"peer", "type"},
		"Total number of snapshot messages received from the peer, by type (offer, chunk_request, chunk).",
		func(r *scrapeData, p *pointSet) {
			for _, peer := range r.Peers {
				for _, s := range peer.Snapshots {
					p.addValue(float64(s.Received), strconv.Itoa(int(peer.Peer)), s.Type)
				}
			}
		}},
}

var storageFamilies = []metricFamily{
	{"troupe.storage.disk", gauge, "By", nil, "Disk space used by the store, in bytes.",
		readScalar(func(o *node.Observation) int64 { return o.Store.Disk })},
	{"troupe.storage.free", gauge, "By", nil,
		"Free space on the store's file system, excluding the reserve, in bytes. At 0, the node rejects writes.",
		readScalar(func(o *node.Observation) int64 { return max(o.Store.Free-o.DiskReserve, 0) })},
	{"troupe.storage.reserve", gauge, "By", nil,
		"Free space that the node requires to accept writes, in bytes. It is 25% higher while writes are rejected.",
		readScalar(func(o *node.Observation) int64 { return o.DiskReserve })},
	{"troupe.storage.live", gauge, "By", nil,
		"Size of the retained entries and snapshots on this node, in bytes. Excludes storage " +
			"overhead and deleted data that is not yet reclaimed.",
		readScalar(func(o *node.Observation) int64 { return o.Store.Live })},
	{"troupe.storage.records", gauge, "By", []string{"location"},
		"Size of the log entries that are stored in Badger and in extent files, in bytes. The location is badger or extents.",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Store.InBadger), "badger")
			p.addValue(float64(r.Store.InExtents), "extents")
		}},
	{"troupe.storage.erasure.overdue", gauge, "s", nil,
		"Time by which deleted records may have outlived disk.erasure.deadline on this node, in seconds. Normally 0.",
		readScalar(func(o *node.Observation) int64 { return int64(o.Store.ErasureOverdue.Seconds()) })},
	{"troupe.storage.reclaimed", counter, "By", nil,
		"Total disk space reclaimed from trimmed or deleted data, in bytes.",
		readScalar(func(o *node.Observation) uint64 { return o.Store.Reclaimed })},
	{"troupe.storage.cache", gauge, "By", nil,
		"Size of the recently committed entries cached in memory for consumers, in bytes.",
		func(r *scrapeData, p *pointSet) {
			n := 0
			for i := range r.Replicas {
				n += r.Replicas[i].Status.TailBytes
			}
			p.addValue(float64(n))
		}},
	{"troupe.storage.quarantined_stores", gauge, "{store}", nil,
		"Number of corrupt stores that this node quarantined and still retains for diagnosis.",
		readScalar(func(o *node.Observation) int { return len(o.QuarantinedStores) })},
	{"troupe.storage.repaired_entries", counter, "{entry}", nil,
		"Total number of damaged log entries that this node replaced with a copy from another replica.",
		readScalar(func(o *node.Observation) int64 { return o.RepairedEntries })},
	{"troupe.scrub.bytes", counter, "By", nil,
		"Total number of stored bytes whose length and checksum the background scrub verified.",
		readScalar(func(o *node.Observation) int64 { return o.Scrub.Bytes })},
	{"troupe.scrub.passes", counter, "{pass}", nil, "Total number of completed storage scrub passes.",
		readScalar(func(o *node.Observation) int64 { return o.Scrub.Passes })},
	{"troupe.scrub.corruptions", counter, "{replica}", nil,
		"Total number of corrupt replicas and storage tables that the scrub found.",
		readScalar(func(o *node.Observation) int64 { return o.Scrub.Corruptions })},
	{"troupe.storage.reads", counter, "{read}", []string{"source"},
		"Total number of log reads for consumers, by source: memory (cache hit) or store (cache miss).",
		func(r *scrapeData, p *pointSet) {
			p.addValue(float64(r.Meters.TailReads.Load()), "memory")
			p.addValue(float64(r.Meters.StoreReads.Load()), "store")
		}},
}

var nodeFamilies = []metricFamily{
	{"troupe.build.info", gauge, "{info}", []string{"version", "goversion"},
		"Build version, as labels. The value is always 1.", func(r *scrapeData, p *pointSet) {
			p.addValue(1, r.Version, runtime.Version())
		}},
	{"troupe.node.joined", gauge, "{status}", nil,
		"1 if the node has joined the cluster and serves clients, otherwise 0.",
		func(r *scrapeData, p *pointSet) { p.addValue(boolToFloat(r.Joined)) }},
	{"troupe.node.timer.lateness", histogram, "s", nil,
		"Delay of a timer that is due every 200 ms, in seconds. It grows if the process waits for a CPU or is paused.",
		readHistogram(secondBuckets, func(o *node.Observation) *latency.Histogram { return &o.Stages.TimerLateness })},
	{"troupe.node.draining", gauge, "{status}", nil,
		"1 while the node transfers its partition leaderships to other nodes, otherwise 0.",
		func(r *scrapeData, p *pointSet) { p.addValue(boolToFloat(r.Draining)) }},
	{"troupe.nodes", gauge, "{node}", nil, "Number of registered nodes in this node's cluster metadata.",
		readScalar(func(o *node.Observation) int { return len(o.Image.Nodes) })},
	{"troupe.nodes.up", gauge, "{node}", nil,
		"Number of registered nodes that this node is connected to, including itself.",
		readScalar(func(o *node.Observation) int { return o.NodesUp })},
	{"troupe.topics", gauge, "{topic}", nil, "Number of topics in the cluster, including internal topics.",
		readScalar(func(o *node.Observation) int { return len(o.Image.Topics) })},
	{"troupe.metadata.index", gauge, "{entry}", nil, "Index of the last metadata log entry applied on this node.",
		readScalar(func(o *node.Observation) uint64 { return o.Image.Index })},
	{"troupe.metadata.leader", gauge, "{status}", nil, "1 if this node leads the metadata Raft group, otherwise 0.",
		func(r *scrapeData, p *pointSet) { p.addValue(boolToFloat(r.MetaLeader == r.Node)) }},
	{"troupe.otlp.sample_lifetime", gauge, "s", nil,
		"Time after which a pushed sample is stale, in seconds: 2.5 export intervals, which tolerates one " +
			"failed export. Exported only over OTLP.", func(r *scrapeData, p *pointSet) {
			if r.pushInterval > 0 {
				p.addValue(2.5 * r.pushInterval.Seconds())
			}
		}},
}
