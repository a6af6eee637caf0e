//go:build !race && unix

// The race detector would slow these tests tenfold without improving the measurement.

package handler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/kafka/server"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
	"github.com/troupe-mq/troupe/storage/storagetest/cputime"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// Four times as many items must cost about four times the CPU time, not sixteen. CPU time is
// measured so that machine load does not affect the result.
func TestRequestCPUTimeScalesLinearly(t *testing.T) {
	longtest.Require(t)
	const few = 25_000
	for name, work := range map[string]func(*testing.T, []string){
		"CreateTopics": createManyTopics, "a list in a setting": changeLargeList,
		"topics in a share session": acknowledgeManyTopics, "already acknowledged records": acknowledgeOldRecords,
	} {
		t.Run(name, func(t *testing.T) {
			work(t, invalidTopicNames(few)) // Warm up to exclude one-time initialization.
			once, fourfold := minCPUTime(t, work, few), minCPUTime(t, work, 4*few)
			t.Logf("%d names take %s, %d take %s", few, once, 4*few, fourfold)
			if limit := 8*once + 200*time.Millisecond; fourfold > limit {
				t.Errorf("%d names used %s of CPU time, %d used %s, want at most %s", few, once, 4*few, fourfold, limit)
			}
		})
	}
}

func invalidTopicNames(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%06d?", i)
	}
	return names
}

// minCPUTime returns the lowest CPU time of three runs of work with n names.
func minCPUTime(t *testing.T, work func(*testing.T, []string), n int) time.Duration {
	t.Helper()
	best := time.Duration(1<<63 - 1)
	for range 3 {
		names := invalidTopicNames(n)
		best = min(best, cputime.Time(t, func() { work(t, names) }))
	}
	return best
}

// createManyTopics sends a CreateTopics request with invalid names.
func createManyTopics(t *testing.T, names []string) {
	r := callHandler[*kmsg.CreateTopicsResponse](t, &limitedCluster{newFakeCluster(t, 3), 1000}, createTopics,
		createTopicsRequest(names, 0, 1))
	for _, topic := range r.Topics {
		if topic.ErrorCode != kerr.InvalidTopicException.Code {
			t.Fatalf("%s: %v", topic.Topic, kerr.ErrorForCode(topic.ErrorCode))
		}
	}
}

// acknowledgeManyTopics builds a ShareAcknowledge response with one topic per name.
func acknowledgeManyTopics(t *testing.T, names []string) {
	p := server.NewPending()
	r := shareAckState{call: &Call{pending: p}}
	for i := range names {
		r.acks = append(r.acks, &partitionAcks{
			key: topicIDPartition{topic: [16]byte{byte(i), byte(i >> 8), byte(i >> 16)}},
		})
	}
	r.respond(kmsg.NewPtrShareAcknowledgeResponse())
	if n := len(p.Response().(*kmsg.ShareAcknowledgeResponse).Topics); n != len(names) {
		t.Fatalf("response has %d topics, want one per name", n)
	}
}

// acknowledgeOldRecords individually acknowledges records below the start offset of a share
// partition whose state is highly fragmented.
func acknowledgeOldRecords(t *testing.T, names []string) {
	n := int64(len(names))
	saved := sharedelivery.Snapshot{Start: n}
	for offset := n; offset < n+n/10; offset += 2 {
		saved.Batches = append(saved.Batches, sharedelivery.Batch{First: offset, Last: offset},
			sharedelivery.Batch{First: offset + 1, Last: offset + 1, State: sharedelivery.Acknowledged})
	}
	p := sharedelivery.New(sharedelivery.Config{LockMS: 1, MaxRecords: n, MaxDeliveries: 1}, saved)
	old := make([]sharedelivery.AckBatch, n)
	for i := range old {
		old[i] = sharedelivery.AckBatch{First: int64(i), Last: int64(i), Types: []int8{int8(sharedelivery.Accept)}}
	}
	if err := p.Acknowledge(1, "m", old); err != nil {
		t.Fatal(err)
	}
}

// changeLargeList appends a list to itself, then subtracts it from itself.
func changeLargeList(t *testing.T, names []string) {
	items := strings.Join(names, ",")
	if got := changeList(items, items, true); got != items {
		t.Error("appending existing items changed the list")
	}
	if got := changeList(items, items, false); got != "" {
		t.Error("list is not empty after subtracting all items")
	}
}
