//go:build qualify && linux

package qualify

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
)

// workload is the set of applications on one cluster.
type workload struct {
	*site
	rec      *history.Recorder // writes to eventsTopic and jobsTopic
	events   *load.Producers
	jobs     *jobs
	pipeline *pipeline
	output   *replay // follows the pipeline

	stopWriter, stopReplay func()
}

func readCommitted() kgo.Opt { return kgo.FetchIsolationLevel(kgo.ReadCommitted()) }

// startWorkload starts the other applications on the pipeline's cluster.
func startWorkload(p *pipeline, state jobState) *workload {
	s := p.site
	w := &workload{site: s, rec: history.NewRecorder(), pipeline: p, output: newReplay()}
	w.jobs = s.startJobs(w.rec, state)
	w.events = load.Start(s.r, s.Cluster, w.rec, load.Config{
		Topic: eventsTopic, Partitions: partitions, Interval: 20 * time.Millisecond, Linger: 250 * time.Millisecond,
		Size: 512, Options: []kgo.Opt{login(appUser), kgo.ProducerBatchCompression(kgo.NoCompression())},
	})
	client := s.Client(login(appUser), kgo.ConsumeTopics(ordersTopic, totalsTopic), readCommitted())
	stop := s.r.repeat(s.name+": replay the pipeline's output", 250*time.Millisecond, func(ctx context.Context) error {
		for _, record := range pollRecords(ctx, client) {
			if err := w.output.apply(record.Topic, string(record.Value)); err != nil {
				return fmt.Errorf("%s/%d offset %d: %w", record.Topic, record.Partition, record.Offset, err)
			}
		}
		return nil
	})
	w.stopReplay = func() { stop(); client.Close() }
	// The topic would have no changes of a row that is deleted before Debezium's initial snapshot.
	w.awaitAbove("the initial snapshot", w.output.inserts.Load, 0)
	w.stopWriter = s.r.db.startWriter()
	return w
}

// awaitProgress waits until every application has completed new work. Debezium and Streams must
// process a row that is inserted after the call.
func (w *workload) awaitProgress() {
	events, schemaID, accepted := w.events.Sent(), w.jobs.schemaID.Load(), w.jobs.accepted.Load()
	inserts, err := strconv.ParseInt(w.r.db.query("SELECT max(id) FROM orders"), 10, 64)
	w.r.must("read the last order ID", err)
	w.awaitAbove("Debezium", w.output.inserts.Load, inserts)
	w.awaitAbove("Streams", w.output.updates.Load, w.output.changes.Load())
	w.awaitAbove("the producer", func() int64 { return int64(w.events.Completed()) }, int64(events))
	w.awaitAbove("the registry", w.jobs.schemaID.Load, schemaID)
	w.awaitAbove("the share group", w.jobs.accepted.Load, accepted)
}

func (w *workload) awaitAbove(application string, position func() int64, start int64) {
	w.pipeline.await("wait for progress of "+application, func(context.Context) error {
		if w.r.Failed() {
			w.r.FailNow()
		}
		if got := position(); got <= start {
			return fmt.Errorf("position is %d, want more than %d", got, start)
		}
		return nil
	})
}

// readRemote reads a random record that exists only in the bucket, and adds it to the history.
func (w *workload) readRemote() {
	p := history.Partition{Topic: eventsTopic, Index: rand.Int32N(partitions)}
	offset := rand.Int64N(w.awaitTiered(p.Topic, 1)[p.Index].Offset)
	client := w.Client(login(appUser),
		kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{p.Topic: {p.Index: kgo.NewOffset().At(offset)}}))
	defer client.Close()
	w.r.await("read a tiered record", func(ctx context.Context) error {
		fetches := client.PollRecords(ctx, 1)
		if fetches.NumRecords() == 0 {
			return fmt.Errorf("no record at %s offset %d: %v", p, offset, fetches.Err())
		}
		w.rec.RecordConsumed(p, offset, strings.TrimRight(string(fetches.Records()[0].Value), " "))
		return nil
	})
	w.r.report.counts["Reads of a random tiered record between faults"]++
}

// drain stops the input, waits for the correct results and stops the applications.
func (w *workload) drain() {
	w.stopWriter()
	w.events.StopClean(waitTimeout)
	w.jobs.drain()
	table := w.r.db.readOrders()
	w.pipeline.await("drain the pipeline", func(context.Context) error { return w.output.compare(table) })
	w.pipeline.stop()
	w.stopReplay()
}

// verifyResults checks that s contains exactly the results of the drained workload.
func (w *workload) verifyResults(s *site) {
	s.awaitHealthy()
	s.checkRejections()
	var remote int64
	for _, topic := range []string{ordersTopic, totalsTopic, jobsTopic, eventsTopic} {
		for _, start := range s.awaitTiered(topic, 1) {
			remote += start.Offset
		}
	}
	w.r.report.counts["Offsets read from the bucket in the final check: "+s.name] = int(remote)
	records := load.Check(w.r, s.Cluster, w.rec, eventsTopic, jobsTopic)
	s.verifyApplications(s.name, len(records), w.jobs.state)
}

// resumeOn runs the applications on a copy of the drained workload's cluster. The copy provides
// the connector's configuration and offsets, the Streams state and the share group's position.
func (w *workload) resumeOn(s *site) {
	w.r.db.restoreSlot()
	resumed := startWorkload(s.startPipeline(), w.jobs.state.clone())
	resumed.awaitProgress()
	resumed.drain()
	h := w.rec.History()
	h.Sends = append(h.Sends, resumed.rec.History().Sends...)
	records := append(load.ReadAll(w.r, s.Cluster, eventsTopic), load.ReadAll(w.r, s.Cluster, jobsTopic)...)
	if violations := history.Check(h, records); len(violations) > 0 {
		w.r.Fatalf("%s: %d violations, the first: %v", s.name, len(violations), violations[0])
	}
	s.verifyApplications(s.name+", after resuming", len(records), resumed.jobs.state)
}

// verifyApplications checks the schemas and the pipeline's output, and adds a result to the report.
func (s *site) verifyApplications(name string, records int, state jobState) {
	s.verifySchemas(state.schemas)
	output, table := newReplay(), s.r.db.readOrders()
	for _, topic := range []string{ordersTopic, totalsTopic} {
		for _, record := range load.ReadAll(s.r, s.Cluster, topic, readCommitted()) {
			s.r.must(name+": replay "+topic, output.apply(topic, record.Value))
		}
	}
	s.r.must(name+": compare the results with PostgreSQL", output.compare(table))
	s.r.report.results = append(s.r.report.results, []any{
		name, records, len(table), output.changes.Load(), output.updates.Load(),
		len(state.delivered), len(state.schemas),
	})
	s.r.logEvent("%s: checked %d records and %d changes", name, records, output.changes.Load())
}
