//go:build !race && unix

// The race detector makes it ten times as long and measures nothing better.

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
)

// TestManyNamesTakeTimeInProportion: four times as many names take about four times the processor,
// not sixteen times. The processor is measured, not the clock: a busy machine changes nothing.
func TestManyNamesTakeTimeInProportion(t *testing.T) {
	if testing.Short() {
		t.Skip("slow: sends very large requests")
	}
	const few = 25_000
	for name, work := range map[string]func(*testing.T, []string){
		"CreateTopics": createsMany, "a list in a setting": changesMany, "topics in a share session": acknowledgesMany, "records that are done with": acknowledgesOld,
	} {
		t.Run(name, func(t *testing.T) {
			work(t, namesOf(few)) // what is made once is not counted
			once, fourfold := leastTime(t, work, few), leastTime(t, work, 4*few)
			t.Logf("%d names take %s, %d take %s", few, once, 4*few, fourfold)
			if limit := 8*once + 200*time.Millisecond; fourfold > limit {
				t.Errorf("%d names take %s of a processor, %d take %s: more than %s", few, once, 4*few, fourfold, limit)
			}
		})
	}
}

func namesOf(n int) []string {
	names := make([]string, n)
	for i := range names {
		names[i] = fmt.Sprintf("%06d?", i)
	}
	return names
}

// leastTime returns what a work costs with so many names: the least of three times.
func leastTime(t *testing.T, work func(*testing.T, []string), n int) time.Duration {
	t.Helper()
	least := time.Duration(1<<63 - 1)
	for range 3 {
		names := namesOf(n)
		least = min(least, cputime.Time(t, func() { work(t, names) }))
	}
	return least
}

// createsMany asks for topics whose names are not valid.
func createsMany(t *testing.T, names []string) {
	r := answer[*kmsg.CreateTopicsResponse](t, &bounded{operate(t, 3), 1000}, createTopics, creation(names, 0, 1))
	for _, topic := range r.Topics {
		if topic.ErrorCode != kerr.InvalidTopicException.Code {
			t.Fatalf("%s: %v", topic.Topic, kerr.ErrorForCode(topic.ErrorCode))
		}
	}
}

// acknowledgesMany answers a member of a share group that speaks of as many topics.
func acknowledgesMany(t *testing.T, names []string) {
	p := server.NewPending()
	r := reporting{call: &Call{pending: p}}
	for i := range names {
		r.reports = append(r.reports, &shareReport{at: sharedPartition{topic: [16]byte{byte(i), byte(i >> 8), byte(i >> 16)}}})
	}
	r.answer(kmsg.NewPtrShareAcknowledgeResponse())
	if n := len(p.Response().(*kmsg.ShareAcknowledgeResponse).Topics); n != len(names) {
		t.Fatalf("%d topics are answered", n)
	}
}

// acknowledgesOld speaks of so many records one by one, before others of which every second one is
// there.
func acknowledgesOld(t *testing.T, names []string) {
	n := int64(len(names))
	saved := sharedelivery.Saved{Start: n}
	for at := n; at < n+n/10; at += 2 {
		saved.Batches = append(saved.Batches, sharedelivery.Batch{First: at, Last: at}, sharedelivery.Batch{First: at + 1, Last: at + 1, State: sharedelivery.Acknowledged})
	}
	p := sharedelivery.New(sharedelivery.Config{LockMS: 1, MaxRecords: n, Deliveries: 1}, saved)
	old := make([]sharedelivery.Judged, n)
	for i := range old {
		old[i] = sharedelivery.Judged{First: int64(i), Last: int64(i), Verdicts: []int8{int8(sharedelivery.Accept)}}
	}
	if err := p.Acknowledge(1, "m", old); err != nil {
		t.Fatal(err)
	}
}

// changesMany adds all items to a list that has them, and takes all of them away.
func changesMany(t *testing.T, names []string) {
	items := strings.Join(names, ",")
	if got := changeList(items, items, true); got != items {
		t.Error("a list that was given its own items is another one")
	}
	if got := changeList(items, items, false); got != "" {
		t.Error("a list that all items were taken from is not empty")
	}
}
