//go:build qualify && linux

package qualify

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/e2e/internal/history"
	"github.com/troupe-mq/troupe/e2e/internal/load"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// jobSchema is the template of all schema versions. Each version renames the optional field.
const jobSchema = `{"type":"record","name":"Job","fields":[{"name":"id","type":"long"},` +
	`{"name":"option%d","type":"long","default":0}]}`

// backlogJobs is the number of jobs that the share group must process only after it has moved.
const backlogJobs = 30

// jobState is the state of the share group application that a copy of the cluster must preserve.
type jobState struct {
	schemas map[int64]string // by ID
	// delivered contains each job that the group received. The value is true if the broker has
	// confirmed its acknowledgement.
	delivered map[string]bool
	lastJob   int64
}

func newJobState() jobState {
	return jobState{schemas: map[int64]string{}, delivered: map[string]bool{}}
}

func (s jobState) clone() jobState {
	return jobState{maps.Clone(s.schemas), maps.Clone(s.delivered), s.lastJob}
}

// jobs registers schemas, produces records with the latest schema and consumes them in a share
// group.
type jobs struct {
	*site
	rec      *history.Recorder
	producer *kgo.Client

	schemaID, accepted        atomic.Int64
	stopSchemas, stopProducer func()
	stopMembers               []func()

	mu    sync.Mutex // guards delivered; the other fields of state have a single writer
	state jobState
}

func (s *site) startJobs(rec *history.Recorder, state jobState) *jobs {
	j := &jobs{site: s, rec: rec, state: state, producer: s.Client(login(appUser),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.StopProducerOnDataLossDetected())}
	s.r.must("register a schema", j.registerSchema(s.r.Context()))
	j.stopSchemas = s.r.repeat("register a schema", 5*time.Second, j.registerSchema)
	j.stopProducer = s.r.repeat("produce a job", 200*time.Millisecond, j.produce)
	j.stopMembers = []func(){j.startMember(), j.startMember()}
	return j
}

func (j *jobs) registerSchema(ctx context.Context) error {
	schema := fmt.Sprintf(jobSchema, len(j.state.schemas))
	var resp struct{ ID int64 }
	err := polltest.Poll(waitTimeout, func(context.Context) error {
		if ctx.Err() != nil {
			return nil
		}
		return j.r.requestJSON(ctx, http.MethodPost, j.registryURL("/subjects/"+jobsTopic+"-value/versions"),
			map[string]string{"schema": schema}, &resp)
	})
	if err = errors.Join(err, ctx.Err()); err != nil {
		return err
	}
	if _, ok := j.state.schemas[resp.ID]; ok {
		return fmt.Errorf("schema ID %d was assigned twice", resp.ID)
	}
	j.state.schemas[resp.ID] = schema
	j.schemaID.Store(resp.ID)
	return nil
}

func (j *jobs) produce(ctx context.Context) error {
	j.state.lastJob++
	value := binary.BigEndian.AppendUint32([]byte{0}, uint32(j.schemaID.Load()))
	value = append(binary.AppendVarint(value, j.state.lastJob), 0)
	record := &kgo.Record{Topic: jobsTopic, Partition: int32(j.state.lastJob % partitions), Value: value}
	send := j.rec.Invoke("jobs", true, history.Partition{Topic: jobsTopic, Index: record.Partition}, string(value))
	// ProduceSync ignores the deadline once an idempotent producer has sent the record.
	result := make(chan error, 1)
	j.producer.Produce(ctx, record, func(_ *kgo.Record, err error) { result <- err })
	select {
	case <-ctx.Done():
		return ctx.Err()
	case err := <-result:
		if err == nil {
			j.rec.Return(send, history.Acked, record.Offset)
		}
		return err
	}
}

func (j *jobs) produceBacklog() {
	ctx, cancel := context.WithTimeout(j.r.Context(), waitTimeout)
	defer cancel()
	for range backlogJobs {
		j.r.must("produce a job", j.produce(ctx))
	}
}

// pollRecords returns the records that arrive within a second. It ignores errors, which clients
// retry; a permanent error fails the progress check.
func pollRecords(ctx context.Context, client *kgo.Client) []*kgo.Record {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	return client.PollFetches(ctx).Records()
}

func (j *jobs) startMember() (stop func()) {
	var failed atomic.Bool
	client := j.Client(login(appUser), kgo.ConsumeTopics(jobsTopic), kgo.ShareGroup(shareGroup),
		kgo.ShareAckCallback(func(_ *kgo.Client, results kgo.ShareAckResults) {
			for _, result := range results {
				failed.CompareAndSwap(false, result.Err != nil)
			}
		}))
	stopPolling := j.r.repeat(j.name+": process jobs", 100*time.Millisecond, func(ctx context.Context) error {
		records := pollRecords(ctx, client)
		for _, record := range records {
			if j.markDelivered(record, false) {
				return fmt.Errorf("partition %d offset %d was delivered after its confirmed acknowledgement",
					record.Partition, record.Offset)
			}
			record.Ack(kgo.AckAccept)
		}
		if err := client.FlushAcks(ctx); err != nil || failed.Swap(false) {
			return err
		}
		for _, record := range records {
			j.markDelivered(record, true)
			j.accepted.Add(1)
		}
		return nil
	})
	return func() { stopPolling(); client.Close() }
}

func (j *jobs) markDelivered(record *kgo.Record, confirmed bool) (wasConfirmed bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	wasConfirmed = j.state.delivered[string(record.Value)]
	j.state.delivered[string(record.Value)] = wasConfirmed || confirmed
	return wasConfirmed
}

// drain stops the application after the group has completed all jobs, and verifies that it received
// each of them.
func (j *jobs) drain() {
	j.stopSchemas()
	j.stopProducer()
	j.r.await(j.name+": drain the share group", j.checkCompleted)
	for _, stop := range j.stopMembers {
		stop()
	}
	for _, record := range load.ReadAll(j.r, j.Cluster, jobsTopic) {
		if _, ok := j.state.delivered[record.Value]; !ok {
			j.r.Fatalf("%s: %s offset %d was never delivered", j.name, record.Partition, record.Offset)
		}
		j.state.delivered[record.Value] = true
	}
}

// checkCompleted returns an error until the group's start offsets have passed all jobs.
func (j *jobs) checkCompleted(ctx context.Context) error {
	req := kmsg.NewPtrDescribeShareGroupOffsetsRequest()
	req.Groups = []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: shareGroup}}
	resp, err := req.RequestWith(ctx, j.producer)
	if err != nil {
		return err
	}
	var completed int64
	for _, topic := range resp.Groups[0].Topics {
		for _, p := range topic.Partitions {
			completed += p.StartOffset
		}
	}
	if completed != j.state.lastJob {
		return fmt.Errorf("completed %d of %d jobs: %+v", completed, j.state.lastJob, resp.Groups)
	}
	return nil
}

func (s *site) verifySchemas(schemas map[int64]string) {
	for id, want := range schemas {
		var got struct{ Schema string }
		s.r.await(s.name+": read a schema", func(ctx context.Context) error {
			return s.r.requestJSON(ctx, http.MethodGet, s.registryURL(fmt.Sprint("/schemas/ids/", id)), nil, &got)
		})
		if got.Schema != want {
			s.r.Fatalf("%s: schema %d is %s, want %s", s.name, id, got.Schema, want)
		}
	}
}
