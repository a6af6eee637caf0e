package offsite

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/broker/hooks"
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/e2e/internal/inprocess"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// mirrorName is the name of each cluster's mirror.
const mirrorName = "m"

// mirrorSite is one of the clusters of a test.
type mirrorSite struct {
	*troupetest.Cluster
	t      *testing.T
	ctx    context.Context
	client source.Client
	admin  *kadm.Client
}

func startMirrorSite(t *testing.T, opts ...troupetest.Option) *mirrorSite {
	ctx, cancel := context.WithTimeout(t.Context(), 2*polltest.HangTimeout)
	t.Cleanup(cancel)
	c := inprocess.Start(t, append(opts, troupetest.ClientOptions(kgo.RecordPartitioner(kgo.ManualPartitioner())))...)
	return &mirrorSite{c, t, ctx, source.Client{Client: c.Client()}, c.Admin()}
}

func (s *mirrorSite) check(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func errOf[T any](_ T, err error) error { return err }

func (s *mirrorSite) eventually(description string, check func() error) {
	s.t.Helper()
	polltest.Eventually(s.t, description, func(context.Context) error { return check() })
}

func (s *mirrorSite) mirrors() mirror.Admin { return hooks.Node(s.Broker(1)).Mirrors() }

func (s *mirrorSite) topic(topic string) *metadata.Topic {
	return hooks.Node(s.Broker(1)).Image().Topics[topic]
}

func (s *mirrorSite) mirrorFrom(from *mirrorSite, o metadata.MirrorOptions) {
	s.t.Helper()
	o.Topics, o.Groups, o.SyncIntervalMS = ".*", ".*", cmp.Or(o.SyncIntervalMS, 100)
	s.check(s.mirrors().Create(s.ctx, mirrorName,
		mirror.Definition{Source: &metadata.MirrorSource{Brokers: from.Addresses()}, Options: &o}))
	inprocess.AwaitMetadata(s.t, s.Cluster)
}

// produce writes to partition 0 and returns the first offset. A value such as k=1 has the key k.
func (s *mirrorSite) produce(client *kgo.Client, topic string, values ...string) int64 {
	s.t.Helper()
	var records []*kgo.Record
	for _, v := range values {
		key, _, _ := strings.Cut(v, "=")
		records = append(records, &kgo.Record{
			Topic: topic, Key: []byte(key), Value: []byte(v), Headers: []kgo.RecordHeader{{Key: "h", Value: []byte(v)}},
		})
	}
	s.check(client.ProduceSync(s.ctx, records...).FirstErr())
	return records[0].Offset
}

// transactional returns a producer whose transactions outlast the test.
func (s *mirrorSite) transactional(id string) *kgo.Client {
	return s.Client(kgo.TransactionalID(id), kgo.TransactionTimeout(10*time.Minute))
}

// begin returns a producer with an open transaction that contains value.
func (s *mirrorSite) begin(topic, value string) *kgo.Client {
	s.t.Helper()
	client := s.transactional(value)
	s.check(client.BeginTransaction())
	s.produce(client, topic, value)
	return client
}

func offsetAt(topic string, offset int64) kadm.Offsets {
	return kadm.Offsets{topic: {0: {Topic: topic, At: offset, LeaderEpoch: 77, Metadata: "note"}}}
}

// bounds returns a bound of every user partition.
func (s *mirrorSite) bounds(bound source.Bound) (partitions []source.Partition, offsets source.Offsets) {
	s.t.Helper()
	s.eventually("the partitions have leaders", func() error {
		layout, err := s.client.Layout(s.ctx, nil)
		if partitions = nil; err != nil {
			return err
		}
		for _, t := range layout.Topics {
			if !t.Internal {
				partitions = append(partitions, t.Partitions...)
			}
		}
		offsets = source.ListOffsets(s.ctx, s.client, partitions, bound)
		return offsets.Err()
	})
	return partitions, offsets
}

// committed returns the values that a read_committed consumer receives, ordered by partition and
// offset.
func (s *mirrorSite) committed(topic string) (values []string) {
	s.t.Helper()
	_, starts := s.bounds(source.LogStart)
	partitions, ends := s.bounds(source.LastStable)
	for _, p := range partitions {
		start := starts[p.Key].Offset
		r := source.Reader{Client: s.client, End: ends[p.Key].Offset, Committed: true}
		for r.Partition, r.Offset = p, start; p.Topic == topic; {
			b, err := r.Next(s.ctx)
			if s.check(err); b == nil {
				break
			}
			s.check(b.Each(func(r batch.Record) bool {
				if r.Offset >= start {
					values = append(values, string(r.Value))
				}
				return true
			}))
		}
	}
	return values
}

func (s *mirrorSite) awaitValues(topic, want string) {
	s.t.Helper()
	s.eventually(topic+" contains "+want, func() error { return expect(strings.Join(s.committed(topic), " "), want) })
}

func expect[T comparable](got, want T) error {
	if got != want {
		return fmt.Errorf("got %v, want %v", got, want)
	}
	return nil
}

func (s *mirrorSite) awaitStatus(description string, ok func(mirror.Status) bool) (status mirror.Status) {
	s.t.Helper()
	s.eventually(description, func() (err error) {
		if status, err = s.mirrors().Status(s.ctx, mirrorName); err == nil && !ok(status) {
			return fmt.Errorf("%.2000s", fmt.Sprintf("%+v", status))
		}
		return err
	})
	return status
}

// awaitCopy waits until the mirror has no lag.
func (s *mirrorSite) awaitCopy(from *mirrorSite) mirror.Status {
	s.t.Helper()
	return s.awaitStatus("the mirror has no lag", func(status mirror.Status) bool {
		_, ends := from.bounds(source.HighWatermark)
		for _, p := range status.Partitions {
			if p.State == mirror.Copying && p.End == ends[p.Key()].Offset {
				delete(ends, p.Key())
			}
		}
		return len(ends) == 0
	})
}

func (s *mirrorSite) verify(from *mirrorSite, status mirror.Status) (migration.Result, error) {
	return migration.Verification{}.Run(s.ctx, status, from.client, s.client)
}

// differences waits until the mirror has no lag, and returns the differences that verification
// reports.
func (s *mirrorSite) differences(from *mirrorSite) (text string) {
	s.t.Helper()
	var r migration.Result
	s.eventually("verification completes", func() (err error) {
		r, err = s.verify(from, s.awaitCopy(from))
		return err
	})
	for _, c := range r.Partitions {
		text += c.Difference
	}
	return text
}

func (s *mirrorSite) awaitStopped(cause string) {
	s.t.Helper()
	s.awaitStatus("the partition stops: "+cause, func(status mirror.Status) bool {
		p := status.Partitions
		return len(p) > 0 && p[0].State == mirror.Stopped && strings.Contains(p[0].Error, cause)
	})
}

func (s *mirrorSite) promote(o mirror.PromoteOptions) (status mirror.Status) {
	s.t.Helper()
	s.eventually("the mirror is promoted", func() (err error) {
		if status, err = s.mirrors().Promote(s.ctx, mirrorName, o); err == nil && !status.Complete() {
			return fmt.Errorf("blocked by %q", status.Blockers)
		}
		return err
	})
	inprocess.AwaitMetadata(s.t, s.Cluster)
	return status
}

func (s *mirrorSite) failback(primary *mirrorSite, cutover mirror.Status, dir string) migration.Failback {
	s.t.Cleanup(s.Close) // The primary's leak check would otherwise see this cluster's fetches.
	return migration.Failback{
		Name: mirrorName, Cutover: cutover, Primary: metadata.MirrorSource{Brokers: primary.Addresses()},
		Admin: s.mirrors(), Local: s.client, SaveDir: dir,
	}
}
