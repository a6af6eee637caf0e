//go:build diagnosis

package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/monitoring/diagnosis"
	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Every figure of `top`, `topic list`, `topic describe`, `group describe` and `explain lag` equals
// the test's own ledger within its documented precision, or is unknown. In a quiet cluster, none is
// unknown. The test reports all mismatches, and each figure that it neither checks nor exempts.
func TestFiguresMatchLedger(t *testing.T) {
	t.Parallel()
	s := &ledgerScenario{ledger: startLedger(t, longtest.Seed(t))}

	s.createTopics()
	s.startSteadyClients()
	s.writeHistory()
	s.startGroups()
	s.browse()
	s.checkAll("after the first commits")
	s.checkTop(ledgerAdmin, time.Second, 1)

	s.deleteUnreadRecords()
	s.checkAll("after the deletion")
	s.checkTop(ledgerMonitor, time.Second, 1)
	s.checkTop(ledgerAdmin, 2*time.Second, 4)
	s.resumeAtEnd()
	s.checkAll("after a consumer has resumed")

	s.stop(s.crashing, (*cluster.Node).Kill)
	s.writeBatch(s.writer, s.partition("late"), oldTimestamp)
	s.checkAll("during a crash")
	s.checkTop(ledgerAdmin, time.Second, 1)
	s.restart()
	s.moveLeadersTo(s.crashing)
	s.checkAll("after the crash")

	s.stop(s.restarting, (*cluster.Node).Stop)
	s.postdateArrivals()
	s.restart()
	s.moveLeadersTo(s.restarting)
	s.writeBatch(s.writer, s.topics["orders"].partitions[0], futureTimestamp)
	s.checkAll("after a restart")

	s.checkQuiet()
}

// ledgerScenario holds the roles in TestFiguresMatchLedger.
type ledgerScenario struct {
	*ledger
	crashing, restarting, stable int32 // nodes
	writer, reader               *meteredClient
}

// ledBy returns all nodes, starting with the preferred leader.
func ledBy(leader int32) []int32 { return []int32{leader, leader%3 + 1, (leader+1)%3 + 1} }

func (s *ledgerScenario) createTopics() {
	roles := s.random.Perm(3)
	s.crashing, s.restarting, s.stable = int32(roles[0]+1), int32(roles[1]+1), int32(roles[2]+1)
	s.writer, s.reader = s.newClient("writer"), s.newClient("reader")

	for _, name := range []string{"orders", "jobs"} {
		s.createTopic(name, ledBy(s.crashing), ledBy(s.restarting), ledBy(s.stable))
	}
	for name, leader := range map[string]int32{
		"clicks": s.crashing, "forecast": s.crashing, "prices": s.crashing, "late": s.crashing,
		"archive": s.restarting, "payments": s.restarting, "audit": s.restarting,
		"unused": s.stable,
	} {
		s.createTopic(name, ledBy(leader))
	}
	s.createTopic("bulk", []int32{s.stable})
	s.createTopic("fragile", []int32{s.crashing}, []int32{s.stable})

	s.topics["prices"].compacted = true
	s.observe(ledgerAdmin, "topic alter prices --set cleanup.policy=compact --set max.compaction.lag.ms=1000 "+
		"--set min.cleanable.dirty.ratio=0 --yes")
}

func (s *ledgerScenario) partition(topic string) *partitionLog { return s.topics[topic].partitions[0] }

// startSteadyClients starts a producer, a group that works off a backlog and commits every five
// seconds, and a producer that exceeds its quota with each batch.
func (s *ledgerScenario) startSteadyClients() {
	clicks := s.partition("clicks")
	for range 300 {
		s.must(s.writer.write(polltest.Context(s.t), clicks, maxBatchRecords, 0, time.Now()))
	}
	group := s.joinGroup("steady", "consumer", clicks.topic)
	s.must(s.commit(polltest.Context(s.t), group, clicks, 0))

	report := func(ctx context.Context, err error) {
		if err != nil && ctx.Err() == nil {
			s.t.Errorf("background client: %v", err)
		}
	}
	producer := s.newClient("steady-producer")
	s.repeat(200*time.Millisecond, func(ctx context.Context) {
		report(ctx, producer.write(ctx, clicks, 10, 50, time.Now()))
	})

	consumer := s.newClient("steady-consumer")
	var position, fetches int64
	s.repeat(time.Second, func(ctx context.Context) {
		if b, err := consumer.fetch(ctx, clicks, position); err == nil && b != nil {
			position = b.NextOffset()
		}
		fetches++
		if fetches%5 == 0 {
			report(ctx, s.commit(ctx, group, clicks, position))
		}
	})

	s.observe(ledgerAdmin, "quota alter --client-id throttled --set producer_byte_rate=2048")
	s.cluster.WaitMetadata()
	throttled, bulk := s.newClient("throttled"), s.partition("bulk")
	s.repeat(100*time.Millisecond, func(ctx context.Context) {
		var isThrottled bool // Waiting within a write would block the checks.
		s.record(func() { isThrottled = time.Now().Before(throttled.throttled.end) })
		if !isThrottled {
			report(ctx, throttled.write(ctx, bulk, maxBatchRecords, 300, time.Now()))
		}
	})
}

func (s *ledgerScenario) writeHistory() {
	transactional := s.newClient("transactional", kgo.TransactionalID("shop"),
		kgo.TransactionTimeout(ledgerTransactionTimeout))
	for _, p := range s.topics["orders"].partitions {
		s.writeMixture(s.writer, transactional, p)
	}
	for _, name := range []string{"jobs", "fragile", "audit", "prices"} {
		for _, p := range s.topics[name].partitions {
			for range 3 {
				s.writeBatch(s.writer, p, 0)
			}
		}
	}
	s.writeBatch(s.writer, s.partition("archive"), oldTimestamp)
	s.writeBatch(s.writer, s.partition("forecast"), futureTimestamp)
	s.overwriteKeys(s.writer, s.partition("prices"))

	// Only an aborted transaction follows the last record of this partition.
	s.writeTransaction(transactional, s.topics["orders"].partitions[2], 0, kgo.TryAbort)

	s.writeBatch(s.writer, s.partition("payments"), 0)
	s.leaveTransactionOpen(s.partition("payments"))
}

func (s *ledgerScenario) startGroups() {
	orders := s.topics["orders"]
	early := func(p *partitionLog) int64 { return 1 + s.random.Int64N(p.end()/4) }

	// These members stall after a commit in only one of their partitions.
	s.consume(s.reader, s.joinGroup("classic", "classic", orders), orders.partitions[0], early(orders.partitions[0]))
	s.consume(s.reader, s.joinStreamsGroup("streams", orders), orders.partitions[1], early(orders.partitions[1]))

	share := s.joinShareGroup("share", s.topics["jobs"])
	for _, p := range s.topics["jobs"].partitions {
		s.consumeShared(s.reader, share, p)
	}

	consumer := s.joinGroup("consumer", "consumer", orders)
	for _, p := range orders.partitions[:2] {
		s.consume(s.reader, consumer, p, s.random.Int64N(p.end()))
	}
	last := orders.partitions[2]
	s.consume(s.reader, consumer, last, last.batches[len(last.batches)-2].first)

	manual := s.addManualGroup("manual")
	s.consume(s.reader, manual, s.partition("prices"), 0)
	s.consume(s.reader, manual, s.partition("late"), 0)
	s.consume(s.reader, manual, s.partition("payments"), s.partition("payments").transaction.first)
	for _, name := range []string{"archive", "forecast", "fragile"} {
		for _, p := range s.topics[name].partitions {
			s.consume(s.reader, manual, p, early(p))
		}
	}

	audit := s.partition("audit")
	s.consume(s.reader, s.addManualGroup("resumed"), orders.partitions[0], early(orders.partitions[0]))
	s.consume(s.reader, s.addManualGroup("finished"), audit, 1)
	s.consume(s.reader, s.addManualGroup("processed"), audit, audit.end()-1) // It commits the last processed offset.
	s.must(s.commit(polltest.Context(s.t), s.addManualGroup("beyond"), audit, audit.end()+100))
}

// browse opens the messages of a topic that no client reads.
func (s *ledgerScenario) browse() {
	s.writeBatch(s.writer, s.partition("unused"), 0)
	polltest.Eventually(s.t, "the console shows the messages", func(ctx context.Context) error {
		url := "http://" + s.cluster.Node(s.stable).MetricsAddr() + "/console/topics/unused/messages"
		request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
		s.must(err)
		request.SetBasicAuth(ledgerAdmin, ledgerPassword)
		response, err := http.DefaultClient.Do(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		page, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK {
			return fmt.Errorf("got %s: %s", response.Status, page)
		}
		return err
	})
}

func (s *ledgerScenario) deleteUnreadRecords() {
	// Another client fails to fetch records that this group has read.
	audit := s.partition("audit")
	s.consume(s.reader, s.groups["finished"], audit, audit.end())
	s.deleteRecords(audit, audit.end())
	stray, begin := s.newClient("stray"), time.Now()
	polltest.Until(s.t, "a fetch of deleted records fails", func() bool {
		_, err := stray.fetch(s.t.Context(), audit, 0)
		return errors.Is(err, kerr.OffsetOutOfRange)
	})
	s.strayFetch = periodSince(begin)

	for _, name := range []string{"orders", "jobs"} {
		for _, p := range s.topics[name].partitions {
			s.deleteRecords(p, p.end()/2+s.random.Int64N(p.end()/4))
		}
	}
}

// resumeAtEnd commits like a consumer with auto.offset.reset=latest whose offset was deleted.
func (s *ledgerScenario) resumeAtEnd() {
	p := s.partition("orders")
	s.must(s.commit(polltest.Context(s.t), s.groups["resumed"], p, p.end()))
}

// moveLeadersTo returns to a restarted node the partitions that it led at first.
func (s *ledgerScenario) moveLeadersTo(node int32) {
	for _, topic := range s.topics {
		for _, p := range topic.partitions {
			if p.replicas[0] == node {
				s.moveLeader(p, node)
			}
		}
	}
	s.pause(2 * s.arrivalDelay()) // A new leader copies the times of its peers in its next period.
}

// checkQuiet repeats all checks until no figure is unknown. It retries no mismatch.
func (s *ledgerScenario) checkQuiet() {
	s.await("no figure is unknown in a quiet cluster", func(context.Context) error {
		s.stage = "in a quiet cluster"
		s.unknown = nil
		var watchers sync.WaitGroup
		watchers.Go(func() { s.checkTop(ledgerAdmin, 2*time.Second, 17) }) // A rate can need 30 seconds.
		for _, name := range []string{"steady", "classic"} {
			watchers.Go(func() { s.checkExplainLag(s.groups[name], 2*diagnosis.Window) })
		}
		watchers.Wait()

		unknown := s.unknown
		s.checkAll(s.stage)
		if unknown = append(unknown, s.unknown...); len(unknown) > 0 {
			s.t.Logf("unknown figures:\n%s", strings.Join(unknown, "\n"))
			return fmt.Errorf("got %d unknown figures", len(unknown))
		}
		return nil
	})
}
