//go:build kafka

package differential

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const stepsPerSequence = 25

// sequence applies the same operations to a topic on each cluster.
type sequence struct {
	model
	t             *testing.T
	random        *rand.Rand
	kafka, troupe *topic
	replicas      []int32 // assignment before the reassignment in progress, if any
	started       time.Time
	trace         []string
}

// runSequence runs the operations of a seed. Only the number of writes during waits depends on timing.
func runSequence(t *testing.T, kafka, troupe *cluster.Cluster, seed uint64) {
	s := &sequence{t: t, random: rand.New(rand.NewPCG(seed, 0)), started: time.Now()}
	defer func() {
		if t.Failed() {
			t.Logf("repeat with -seed %d -sequences 1:\n%s", seed, strings.Join(s.trace, "\n"))
		}
	}()
	s.config = randomSettings(s.random)
	s.replicas = randomReplicas(s.random)
	s.logf("create on %v with %v", s.replicas, s.config)
	name := fmt.Sprint("seed-", seed)
	s.kafka = createTopic(t, kafka, name, s.replicas, s.config)
	s.troupe = createTopic(t, troupe, name, s.replicas, s.config)
	s.restartProducer()
	for range stepsPerSequence {
		pick(s.random, operations...)(s)
	}
	s.endTransaction()
	s.wait()
}

func (s *sequence) topics() []*topic { return []*topic{s.kafka, s.troupe} }

func (s *sequence) logf(format string, args ...any) {
	s.trace = append(s.trace, fmt.Sprintf("%5.1fs ", time.Since(s.started).Seconds())+fmt.Sprintf(format, args...))
}

// compare runs an operation on both clusters, requires equal results and adds it to the trace. An
// operation without a description is not traced.
func compare[R comparable](s *sequence, description string, operation func(*topic) R) R {
	s.t.Helper()
	want := operation(s.kafka)
	got := operation(s.troupe)
	if got != want {
		s.t.Fatalf("%s: Troupe returned %v; Kafka returned %v", description, got, want)
	}
	if description != "" {
		s.logf("%s: %v", description, got)
	}
	return got
}

// compareQuery requires equal results unless the clusters have removed different records.
func compareQuery[R comparable](s *sequence, description string, query func(*topic) R) {
	s.t.Helper()
	polltest.Within(s.t, timeout, description, func(context.Context) error {
		want, got := query(s.kafka), query(s.troupe)
		if got == want {
			return nil
		}
		kafka, troupe := s.read(s.kafka, readUncommitted), s.read(s.troupe, readUncommitted)
		if kafka.start != troupe.start ||
			!maps.EqualFunc(kafka.records, troupe.records, func(_, _ *kgo.Record) bool { return true }) {
			return nil
		}
		return fmt.Errorf("got %v from Troupe and %v from Kafka; the logs start at %d", got, want, kafka.start)
	})
}

// read consumes a log and validates it. Validating Kafka's log tests the model.
func (s *sequence) read(p *topic, isolation int8) view {
	v := p.read(isolation)
	s.advance(time.Now().UnixMilli())
	if err := s.validate(v, isolation); err != nil {
		s.t.Fatalf("%s, isolation level %d: %v", p.cluster.Flavor(), isolation, err)
	}
	return v
}

// compareLogs waits until Troupe has removed the records that Kafka has removed by now. It calls
// pause between attempts.
func (s *sequence) compareLogs(pause func()) {
	kafka, troupe := s.read(s.kafka, readUncommitted), s.read(s.troupe, readUncommitted)
	s.logf("read %d records from offset %d in Kafka, and %d from %d in Troupe",
		len(kafka.records), kafka.start, len(troupe.records), troupe.start)
	for offset, got := range troupe.records {
		if want := kafka.records[offset]; want != nil && attributes(got) != attributes(want) {
			s.t.Fatalf("offset %d has %s in Troupe and %s in Kafka", offset, attributes(got), attributes(want))
		}
	}
	deadline := time.Now().Add(timeout)
	for r := s.overdue(kafka, troupe); r != nil; r = s.overdue(kafka, troupe) {
		if time.Now().After(deadline) {
			s.t.Fatalf("%s: Troupe retains offset %d for %v longer than Kafka, with %v",
				r.due, r.Offset, timeout, s.config)
		}
		pause()
		troupe = s.read(s.troupe, readUncommitted)
	}
	for _, p := range s.topics() {
		s.read(p, readCommitted)
	}
	compareQuery(s, "last stable offset", func(p *topic) offsetResult {
		result := p.listOffset(latest, readCommitted)
		if p == s.kafka { // Kafka returns the start of a batch even if the log starts inside it.
			result.offset = max(result.offset, p.offset(earliest))
		}
		return result
	})
}

func attributes(r *kgo.Record) string {
	return fmt.Sprintf("codec %d, timestamp type %d, transactional %t",
		r.Attrs.CompressionType(), r.Attrs.TimestampType(), r.Attrs.IsTransactional())
}

func (s *sequence) compareEndOffsets() {
	s.end = compare(s, "end offset", func(p *topic) int64 { return p.offset(latest) })
}

func (s *sequence) compareCommittedOffsets() {
	compare(s, "committed and stable offsets", func(p *topic) [2]offsetResult {
		return [2]offsetResult{p.committedOffset(false), p.committedOffset(true)}
	})
}

func (s *sequence) compareReassignments() {
	polltest.Within(s.t, timeout, "list reassignments", func(context.Context) error {
		if want, got := s.kafka.reassignment(), s.troupe.reassignment(); got != want {
			return fmt.Errorf("got %q from Troupe and %q from Kafka", got, want)
		}
		return nil
	})
}
