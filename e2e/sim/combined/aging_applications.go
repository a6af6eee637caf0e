package combined

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/sim/world"
	"github.com/troupe-mq/troupe/protocol/sharedelivery"
)

const (
	replicationFactor = 3
	burstInterval     = 10 * day
	burstBatches      = 12
	burstBatchRecords = 20
)

// profile describes a kind of topic and its producer. A zero limit selects the default.
type profile struct {
	name          string
	partitions    int
	interval      time.Duration // mean time between writes
	bursts        bool
	transactional bool

	policy                                              string
	retention, localRetention, minLag, maxLag, deletion time.Duration // see configs
}

// The transactional profiles write a changelog and a windowed changelog, like Kafka Streams.
var profiles = []profile{
	{name: "-queue", partitions: 1, policy: "delete", bursts: true},
	{name: "-audit", partitions: 4, policy: "delete", interval: day},
	{name: "-tiered", partitions: 1, policy: "delete", bursts: true, retention: 3 * week, localRetention: day},
	{name: "-changelog", partitions: 1, policy: "compact", transactional: true},
	{name: "-windows", partitions: 1, policy: "compact,delete", transactional: true, retention: 2 * week, maxLag: day},
	{name: "-sessions", partitions: 1, policy: "compact", maxLag: time.Minute, deletion: 8 * week},
	{name: "-accounts", partitions: 1, policy: "compact", interval: day, minLag: 2 * day, maxLag: 4 * day},
}

func (p profile) configs() map[string]string {
	configs := map[string]string{"cleanup.policy": p.policy}
	for name, limit := range map[string]time.Duration{
		"retention.ms": p.retention, "local.retention.ms": p.localRetention, "delete.retention.ms": p.deletion,
		"min.compaction.lag.ms": p.minLag, "max.compaction.lag.ms": p.maxLag,
	} {
		if limit > 0 {
			configs[name] = milliseconds(limit)
		}
	}
	if p.localRetention > 0 {
		configs["remote.storage.enable"] = "true"
	}
	return configs
}

// stream is a topic and its producer. The producer updates keyCount keys. About once a day, it deletes the oldest and
// adds a new one, so the live data remains constant.
type stream struct {
	*topic
	profile  profile
	firstKey int
}

func (a *aging) createStream(suffix string, p profile) {
	t := &topic{name: originalPrefix + suffix, cluster: a.primary, replicas: min(replicationFactor, a.Options.Nodes)}
	t.keyed = p.policy != "delete"
	t.compacts = t.keyed

	t.retention = cmp.Or(p.retention, a.defaultRetention)
	if p.policy == "compact" {
		t.retention = forever
	}
	t.minRetention = t.retention
	for i := range int32(p.partitions) {
		t.logs = append(t.logs, &log{Key: source.Key{Topic: t.name, Index: i}, topic: t})
	}

	a.eventually("create a topic", func() error {
		return a.primary.createTopic(t.name, p.partitions, t.replicas, p.configs())
	})

	a.topics = append(a.topics, t)
	a.streams = append(a.streams, &stream{topic: t, profile: p})
}

// replaceTemporaryTopic deletes the previous temporary topic and creates another. The mirror omits them.
func (a *aging) replaceTemporaryTopic() {
	a.deleteTemporaryTopic()
	a.createStream(fmt.Sprint(a.nextID()), pick(a.scenario, profiles))
}

func (a *aging) deleteTemporaryTopic() {
	for _, s := range a.streams[len(profiles):] {
		a.deleteTopic(s.topic)
	}
	a.streams = a.streams[:len(profiles)]
}

func (a *aging) produceAll() {
	for _, s := range a.streams {
		if a.isDue(s.profile.interval) {
			a.produceTo(s)
		}
	}
}

// produceTo starts a producer that writes one batch or a burst.
func (a *aging) produceTo(s *stream) {
	var id *string
	var commit *attempt
	if s.profile.transactional {
		id = &s.name
		commit = &attempt{sentAt: never, ackedAt: never}
	}

	p, err := a.primary.initProducer(id)
	if err != nil {
		return
	}

	batches := 1
	records := 1
	if s.profile.bursts && a.isDue(burstInterval) {
		batches = burstBatches
		records = burstBatchRecords
	}

	l := pick(a.scenario, s.logs)
	next := func() update { return update{key: s.firstKey + a.RandIntN(keyCount)} }
	for range batches {
		if !a.writeBatch(p, l, commit, records, next) {
			return
		}
	}

	retires := s.keyed && a.isDue(day)
	deletes := retires && s.retention == forever // Otherwise, the key is a window that expires.
	if deletes && !a.writeBatch(p, l, commit, 1, func() update { return update{key: s.firstKey, tombstone: true} }) {
		return
	}

	if commit != nil {
		a.endTransaction(a.primary, p, commit)
	}
	if retires && (commit == nil || commit.ackedAt != never) {
		s.firstKey++
	}
}

func (a *aging) advanceGroup() { a.advance(a.consumers, a.queue) }

// runBatchJob uses a group, a transactional ID and a producer ID once, and abandons them.
func (a *aging) runBatchJob() {
	g := a.newGroup(false)
	l := a.queue
	if sentAt := a.Now; a.primary.commit(g, l.Key, l.end) == nil {
		a.leftovers = append(a.leftovers, leftover{
			name: "the offset of " + g.name, used: attempt{sentAt: sentAt, ackedAt: a.Now}, limit: week,
			exists: func() (bool, error) {
				offset, err := a.primary.committed(g, l.Key)
				return offset != noOffset, err
			},
		})
	}

	id := fmt.Sprint("job", a.nextID())
	sentAt := a.Now
	if _, err := a.primary.initProducer(&id); err == nil {
		a.leftovers = append(a.leftovers, leftover{
			name: "the transactional ID " + id, used: attempt{sentAt: sentAt, ackedAt: a.Now},
			limit: week, delay: time.Minute,
			exists: func() (bool, error) { return a.primary.hasTransactionalID(id) },
		})
	}

	if p, err := a.primary.initProducer(nil); err == nil && a.write(p, l, nil) {
		a.leftovers = append(a.leftovers, leftover{
			name: fmt.Sprint("producer ", p.id), used: attempt{sentAt: sentAt, ackedAt: a.Now},
			limit: day, delay: day/8 + maxStepDelay,
			exists: func() (bool, error) { return a.primary.hasProducer(l.Key, p.id) },
		})
	}
}

func (c client) hasTransactionalID(id string) (bool, error) {
	r := kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{id}}
	resp, err := r.RequestWith(background, c.coordinator(background, txnCoordinator, id))
	if err != nil {
		return false, err
	}
	code := resp.TransactionStates[0].ErrorCode
	return code == 0, errorUnless(code, kerr.TransactionalIDNotFound)
}

func (c client) hasProducer(k source.Key, id int64) (bool, error) {
	r := kmsg.DescribeProducersRequest{
		Topics: []kmsg.DescribeProducersRequestTopic{{Topic: k.Topic, Partitions: []int32{k.Index}}},
	}
	resp, err := r.RequestWith(background, c.leader(k))
	if err != nil {
		return false, err
	}
	p := resp.Topics[0].Partitions[0]
	matches := func(p kmsg.DescribeProducersResponseTopicPartitionActiveProducer) bool { return p.ProducerID == id }
	return slices.ContainsFunc(p.ActiveProducers, matches), kerr.ErrorForCode(p.ErrorCode)
}

// consumeQueue starts share consumers until their group has completed all records. They exit without leaving it.
func (a *aging) consumeQueue() {
	l := a.queue
	a.eventually("consume the queue", func() error {
		if err := a.runShareConsumer(fmt.Sprint("worker", a.nextID())); err != nil {
			return err
		}

		start, err := a.primary.committed(a.workers, l.Key)
		if err == nil && start < l.end {
			return fmt.Errorf("%s starts at offset %d of %d", a.workers.name, start, l.end)
		}
		return err
	})
}

// runShareConsumer joins the share group, acquires records once and accepts or releases them.
func (a *aging) runShareConsumer(member string) error {
	l := a.queue
	name := a.workers.name
	join := kmsg.ShareGroupHeartbeatRequest{GroupID: name, MemberID: member, SubscribedTopicNames: []string{l.Topic}}
	joined, err := join.RequestWith(background, a.primary.coordinator(background, groupCoordinator, name))
	if err != nil {
		return err
	}

	leader := a.primary.leader(l.Key)
	id := a.image().Topics[l.Topic].ID
	closed := make(chan struct{})
	defer close(closed)
	leader.closed = closed

	fetch := kmsg.ShareFetchRequest{
		GroupID: &name, MemberID: &member, MaxWaitMillis: 100, MinBytes: 1, MaxBytes: 1 << 20, MaxRecords: 500,
		BatchSize: 500, Topics: []kmsg.ShareFetchRequestTopic{{
			TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: l.Index}},
		}},
	}
	fetched, err := fetch.RequestWith(background, leader)
	if err != nil {
		return err
	}
	if code := cmp.Or(joined.ErrorCode, fetched.ErrorCode); code != 0 || len(fetched.Topics) == 0 {
		return kerr.ErrorForCode(code)
	}

	acks := a.processJobs(fetched.Topics[0].Partitions[0])
	ack := kmsg.ShareAcknowledgeRequest{
		GroupID: &name, MemberID: &member, ShareSessionEpoch: -1, Topics: []kmsg.ShareAcknowledgeRequestTopic{{
			TopicID: id, Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
				{Partition: l.Index, AcknowledgementBatches: acks},
			},
		}},
	}
	acked, err := ack.RequestWith(background, leader)
	if err != nil || len(acked.Topics) == 0 || acked.Topics[0].Partitions[0].ErrorCode != 0 {
		return err
	}

	for _, b := range acks {
		for offset := b.FirstOffset; offset <= b.LastOffset; offset++ {
			a.accepted[offset] = b.AcknowledgeTypes[0] == int8(sharedelivery.Accept)
			a.outcomes["share deliveries"]++
		}
	}
	return nil
}

type acknowledgement = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

// processJobs verifies that no acquired record was accepted before, and returns random acknowledgements.
func (a *aging) processJobs(p kmsg.ShareFetchResponseTopicPartition) (acks []acknowledgement) {
	for _, r := range p.AcquiredRecords {
		for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
			if a.accepted[offset] {
				a.ReportViolation(world.ExclusiveOwnership, "offset %d of %s is delivered again", offset, a.queue)
			}
		}

		ackType := sharedelivery.Accept
		if r.DeliveryCount == 1 && a.OneIn(4) { // Further deliveries would be throttled.
			ackType = sharedelivery.Release
		}
		acks = append(acks, acknowledgement{
			FirstOffset: r.FirstOffset, LastOffset: r.LastOffset, AcknowledgeTypes: []int8{int8(ackType)},
		})
	}
	// The start offset in a backup or mirror can now be at the end of the log.
	l := a.queue
	l.commits = append(l.commits, &offsetCommit{
		attempt: attempt{sentAt: a.Now, ackedAt: never}, group: a.workers, offset: int64(len(l.records)),
	})
	return acks
}
