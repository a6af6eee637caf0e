package offsite

import (
	"errors"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// intercept handles all requests of one type until restore is called. If respond is nil, it closes
// the connections.
func (s *mirrorSite) intercept(key kmsg.Key, respond func(kmsg.Response)) (restore func()) {
	var restored atomic.Bool
	s.ControlKey(key.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		if restored.Load() {
			s.DropControl()
			return nil, nil, false
		}
		if s.KeepControl(); respond == nil {
			return nil, errors.New("disconnected"), true
		}
		resp := req.ResponseKind()
		respond(resp)
		return resp, nil, true
	})
	return func() { restored.Store(true) }
}

// startDisconnected mirrors the records x and y in topic t, and then fails all fetches until
// reconnect is called.
func startDisconnected(t *testing.T) (a, b *mirrorSite, reconnect func()) {
	t.Parallel()
	a, b = startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.produce(a.Client(), "t", "x", "y")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	reconnect = a.intercept(kmsg.Fetch, nil)
	b.awaitStatus("the fetch fails", func(s mirror.Status) bool { return s.Partitions[0].State == mirror.Retrying })
	return a, b, reconnect
}

func TestMirrorOvertakenBySourceRetention(t *testing.T) {
	longtest.Require(t)
	a, b, reconnect := startDisconnected(t)
	a.produce(a.Client(), "t", "lost", "lost", "z")
	a.check(errOf(a.admin.DeleteRecords(a.ctx, offsetAt("t", 4))))
	reconnect()
	b.awaitStopped("deleted offsets 2 to 3")
	b.awaitValues("t", "x y")
	status, err := b.mirrors().Status(b.ctx, mirrorName)
	b.check(err)
	all, err := b.verify(a, status)
	if err != nil || !strings.Contains(all.Partitions[0].Difference, "deleted offsets 2 to 3") {
		t.Errorf("Verify() = %+v, %v; want the lost offsets", all, err)
	}
	status.Options.FollowLogStart = true
	b.check(b.mirrors().Update(b.ctx, mirrorName, mirror.Definition{Options: &status.Options}))
	if p := b.awaitCopy(a).Partitions[0]; p.Skipped != 2 || p.SkippedFrom != 2 || p.SkippedTo != 4 {
		t.Errorf("got %+v, want the skipped offsets 2 and 3", p)
	}
	b.awaitValues("t", "z")
}

func TestMirrorSourceTopicRecreated(t *testing.T) {
	longtest.Require(t)
	a, b, reconnect := startDisconnected(t)
	a.check(errOf(a.admin.DeleteTopic(a.ctx, "t")))
	b.awaitStopped("was deleted:")
	b.check(expect(b.differences(a), "the topic exists only in the destination"))
	a.CreateTopic("t", 1)
	a.produce(a.Client(), "t", "1", "2", "3")
	reconnect()
	b.awaitStopped("recreated")
	b.awaitValues("t", "x y")
}

func TestMirrorSourceTruncationSurvivesRestart(t *testing.T) {
	longtest.Require(t)
	a, b, reconnect := startDisconnected(t)
	restore := a.intercept(kmsg.OffsetForLeaderEpoch, func(r kmsg.Response) {
		r.(*kmsg.OffsetForLeaderEpochResponse).Topics = []kmsg.OffsetForLeaderEpochResponseTopic{{
			Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochResponseTopicPartition{{LeaderEpoch: 99, EndOffset: 1}},
		}}
	})
	b.awaitStopped("truncated to offset 1")
	restore()
	reconnect()
	b.Kill(1)
	b.Restart(1)
	b.awaitStopped("truncated to offset 1")
}

func TestMirrorSourceClusterIDChanged(t *testing.T) {
	longtest.Require(t)
	a, b, reconnect := startDisconnected(t)
	restore := a.intercept(kmsg.Metadata, func(r kmsg.Response) { r.(*kmsg.MetadataResponse).ClusterID = new("other") })
	b.awaitStopped("cluster ID changed")
	restore()
	reconnect()
	b.awaitCopy(a)
}

func TestMirrorSourceReturnsMalformedBatches(t *testing.T) {
	longtest.Require(t)
	a, b, reconnect := startDisconnected(t)
	reconnect()
	id, corrupt := a.topic("t").ID, batch.Empty(2, 3, 0)
	corrupt[len(corrupt)-1]++
	for cause, records := range map[string][]byte{
		"checksum mismatch": corrupt, "out of range": batch.Empty(1<<60, 1<<60+1, 0),
	} {
		restore := a.intercept(kmsg.Fetch, func(r kmsg.Response) {
			r.(*kmsg.FetchResponse).Topics = []kmsg.FetchResponseTopic{{
				TopicID: id, Partitions: []kmsg.FetchResponseTopicPartition{
					{Partition: -7}, {RecordBatches: records, HighWatermark: batch.MaxOffset},
				},
			}}
		})
		b.awaitStopped(cause)
		restore()
	}
	b.check(expect(b.differences(a), ""))
}

func TestMirrorVerifyRestartsAfterRetention(t *testing.T) {
	longtest.Require(t)
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1)), startMirrorSite(t)
	a.produce(a.Client(), "t", "x")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	status, id := b.awaitCopy(a), b.topic("t").ID
	b.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		return &kmsg.FetchResponse{Version: req.GetVersion(), Topics: []kmsg.FetchResponseTopic{{
			TopicID: id, Partitions: []kmsg.FetchResponseTopicPartition{{ErrorCode: kerr.OffsetOutOfRange.Code}},
		}}}, nil, true
	})
	b.check(errOf(b.verify(a, status)))
}
