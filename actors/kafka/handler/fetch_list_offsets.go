package handler

import (
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/replica/logreader"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/storage/iosched"
)

// Version notes
//
//	 1  one offset per partition
//	 2  isolation level
//	 4  leader epochs
//	 7  max timestamp (KIP-734)
//	 8  earliest local timestamp (KIP-405)
//	 9  last tiered offset (KIP-1005)
//	11  earliest pending upload offset (KIP-1023)

// Special timestamps that select a log position.
const (
	latestOffset        = -1
	earliestOffset      = -2
	maxTimestampOffset  = -3
	earliestLocalOffset = -4
	latestTieredOffset  = -5
	pendingUploadOffset = -6
)

// specialTimestampVersions maps each special timestamp to the request version that introduced it.
var specialTimestampVersions = map[int64]int16{
	latestOffset: 0, earliestOffset: 0, maxTimestampOffset: 7, earliestLocalOffset: 8, latestTieredOffset: 9,
	pendingUploadOffset: 11,
}

func isTimestampSupported(timestamp int64, version int16) bool {
	minVersion, special := specialTimestampVersions[timestamp]
	return timestamp >= 0 || (special && version >= minVersion)
}

// debuggingReplicaID is the replica ID with which tools query the offsets of a follower.
const debuggingReplicaID = -2

// errDuplicateOffsetLookup rejects a repeated partition, as Kafka does. Each timestamp lookup may
// read from disk.
var errDuplicateOffsetLookup = protocol.Errorf(kerr.InvalidRequest, "duplicate partition in request")

// maxRemoteLookups limits the partitions of one request that wait for the object store concurrently.
// It is below the default of remote.log.reader.threads, so that consumers can still read.
const maxRemoteLookups = 8

// listOffsets handles ListOffsets. Timestamp lookups may scan the log, so they run on a separate
// goroutine and stop when the connection closes.
func listOffsets(c *Call) {
	c.Go(func() {
		request := c.Body.(*kmsg.ListOffsetsRequest)
		r := request.ResponseKind().(*kmsg.ListOffsetsResponse)
		seen := make(partitionSet)
		lookup := lookupLeaderReplica
		if request.ReplicaID == debuggingReplicaID {
			lookup = lookupAnyReplica
		}

		pending := pendingQuery{call: c}
		defer pending.close()

		var remote []func()
		for _, t := range request.Topics {
			out := kmsg.NewListOffsetsResponseTopic()
			out.Topic = t.Topic
			out.Partitions = make([]kmsg.ListOffsetsResponseTopicPartition, len(t.Partitions))
			topic, unknown := c.Topic(t.Topic, [16]byte{}, false, authz.Describe)
			for i, p := range t.Partitions {
				if isClosed(c.Connection.Closed) {
					c.Respond(r)
					return
				}

				part := &out.Partitions[i]
				part.Default()
				part.Partition = p.Partition
				part.Offset = -1
				part.Timestamp = -1
				part.LeaderEpoch = -1

				var err error
				if unknown != nil {
					err = unknown
				} else if !seen.insert(t.Topic, p.Partition) {
					err = errDuplicateOffsetLookup
				} else if !isTimestampSupported(p.Timestamp, request.Version) {
					err = protocol.Errorf(kerr.UnsupportedVersion, "ListOffsets v%d does not support timestamp %d",
						request.Version, p.Timestamp)
				} else if l, rejected := lookup(c.Cluster, topic, p.Partition, p.CurrentLeaderEpoch); rejected != nil {
					err = rejected
				} else if p.Timestamp == latestOffset && isDeposedRegistryLeader(c, l) {
					err = errNotLeader(l.partition)
				} else {
					pending.respond(l, &p.UnknownTags, &part.UnknownTags)
					c.addTrimVerdict(topic, &p.UnknownTags, &part.UnknownTags)
					policy, wantsCleanup := clusterinfo.FindCleanupTag(&p.UnknownTags)
					resolve := func() {
						readCommitted := request.IsolationLevel == isolationReadCommitted
						tiered := topic.Settings().Tier.Enabled
						lookupErr := lookupOffset(c, l.view, p.Timestamp, readCommitted, tiered, part)
						if lookupErr == nil && wantsCleanup {
							lookupErr = c.addCleanup(l, policy, &part.UnknownTags)
						}
						part.ErrorCode = protocol.Code(lookupErr)
					}

					// A remote search needs sequential reads from the object store. These searches
					// and the cleanup previews run concurrently below, because a request for 100
					// partitions would otherwise take seconds.
					if wantsCleanup || searchesRemoteLog(l.view, p.Timestamp) {
						remote = append(remote, resolve)
					} else {
						resolve()
					}
					continue
				}
				part.ErrorCode = protocol.Code(err)
			}
			r.Topics = append(r.Topics, out)
		}

		actors.RunInBatches(c.Cluster.Runtime(), len(remote), maxRemoteLookups, func(i int) { remote[i]() })
		c.Respond(r)
	})
}

// confirmTimeout limits the wait of isDeposedRegistryLeader.
const confirmTimeout = 5 * time.Second

// isDeposedRegistryLeader reports whether l leads the registry's log without the confirmation of a
// quorum. A mirror that received an outdated end offset would copy records before their schemas.
func isDeposedRegistryLeader(c *Call, l localPartition) bool {
	if l.view.Role != replica.Leader || !c.Cluster.Image().RegistryOwns(l.topic.Name) {
		return false
	}

	var rejection *protocol.Error
	done := make(chan struct{})
	l.ref.Send(&replica.ConfirmLeadership{Epoch: l.view.Epoch, Done: func(err *protocol.Error) {
		rejection = err
		close(done)
	}})
	completed := c.Cluster.Runtime().Wait(confirmTimeout, done, c.Connection.Closed) == 0
	return !completed || rejection != nil
}

// searchesRemoteLog reports whether a lookup may wait for the object store.
func searchesRemoteLog(v *replica.View, timestamp int64) bool {
	return (timestamp >= 0 || timestamp == maxTimestampOffset) && v.LogStart < v.LocalStart()
}

// lookupOffset resolves a real or special timestamp in one partition and stores the result in part.
func lookupOffset(
	c *Call, v *replica.View, timestamp int64, readCommitted, tiered bool, part *kmsg.ListOffsetsResponseTopicPartition,
) error {
	switch timestamp {
	case latestOffset:
		part.Offset = v.HighWatermark
		if readCommitted {
			part.Offset = v.LastStable
		}
		part.LeaderEpoch = v.Epoch
		return nil
	case earliestOffset:
		part.Offset = v.LogStart
		part.LeaderEpoch = v.EpochOf(v.LogStart)
		return nil
	case earliestLocalOffset:
		part.Offset = v.LocalStart()
		part.LeaderEpoch = v.EpochOf(v.LocalStart())
		return nil
	case latestTieredOffset:
		if end := v.Remote().End(); end > 0 {
			part.Offset = end - 1
			part.LeaderEpoch = v.EpochOf(end - 1)
		}
		return nil
	case pendingUploadOffset:
		if tiered { // Unlike a new Kafka leader, the replica always knows the uploaded range.
			part.Offset = max(v.Remote().End(), v.LogStart)
			part.LeaderEpoch = v.EpochOf(part.Offset)
		}
		return nil
	}

	search := func(closed <-chan struct{}) (logreader.TimestampOffset, bool, error) {
		return v.WithClass(iosched.Fetch).OffsetForTime(timestamp, closed)
	}
	if timestamp == maxTimestampOffset {
		search = v.WithClass(iosched.Fetch).MaxTimestamp
	}

	found, ok, err := search(c.Connection.Closed)
	if readCommitted && found.Offset >= v.LastStable {
		ok = false // As in Kafka, offsets at or after the last stable offset are reported as not found.
	}
	if err == nil && ok {
		part.Offset = found.Offset
		part.Timestamp = found.Timestamp
		part.LeaderEpoch = found.Epoch
	}
	return err
}
