//go:build linux

package chaos

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const (
	// livenessAttemptTimeout limits one probe, so that a request to the faulty node is retried elsewhere.
	livenessAttemptTimeout = 2 * time.Second
	// livenessHold is the time for which a faulty node must not regain leadership.
	livenessHold = 5 * time.Second
)

// runPersistentFault holds a fault until writes have resumed and the status reflects the fault.
func (r *Run) runPersistentFault(f *Fault) {
	r.t.Helper()

	topic := fmt.Sprint("liveness.", time.Now().UnixNano())
	r.Cluster.CreateTopic(topic, int32(r.nodes()), replicas)
	r.Cluster.WaitInSync(topic)

	witnessIndex := slices.IndexFunc(r.Cluster.Nodes, func(n *cluster.Node) bool {
		return !slices.Contains(f.Nodes, int(n.ID))
	})
	witness := r.Cluster.Nodes[witnessIndex]
	r.must("write before the fault", r.awaitWrites(witness, topic, r.Cluster.Timeout(recoveryTimeout)))

	r.applyFault(f, phaseBegin)
	r.beginQuorumLosses()
	start := time.Now()
	r.must(fmt.Sprintf("write during %s", f), r.awaitWrites(witness, topic, f.Duration))
	r.t.Logf("  all writes succeeded %s after the fault began", time.Since(start).Round(10*time.Millisecond))

	polltest.Within(r.t, r.Cluster.Timeout(recoveryTimeout), "the status reflects the fault",
		func(ctx context.Context) error {
			return r.checkStatus(ctx, f, witness, topic)
		})
	polltest.Consistently(r.t, livenessHold, "the faulty node stays out of the ISR", func(context.Context) error {
		return checkEvicted(f, witness, topic)
	})

	r.endQuorumLosses()
	r.applyFault(f, phaseEnd)

	r.Cluster.WaitReady()
	ctx, cancel := context.WithTimeout(context.Background(), r.Cluster.Timeout(recoveryTimeout))
	defer cancel()
	_, err := r.Cluster.Admin().DeleteTopics(ctx, topic)
	r.must("delete the liveness topic", err)
}

// awaitWrites retries one probe per partition until all have succeeded or the limit has passed.
func (r *Run) awaitWrites(witness *cluster.Node, topic string, limit time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	defer cancel()

	errs := make([]error, r.nodes())
	var wg sync.WaitGroup
	for i := range errs {
		wg.Go(func() {
			for {
				errs[i] = probeWrites(ctx, witness, topic, int32(i))
				if errs[i] == nil {
					return
				}

				select {
				case <-ctx.Done():
					return
				case <-time.After(100 * time.Millisecond):
				}
			}
		})
	}

	wg.Wait()
	return errors.Join(errs...)
}

// probeWrites commits a transaction on a partition, and an offset. The IDs of consecutive partitions
// hash to consecutive coordinators. It uses a new client to exclude client timeouts and backoff.
func probeWrites(ctx context.Context, witness *cluster.Node, topic string, partition int32) error {
	ctx, cancel := context.WithTimeout(ctx, livenessAttemptTimeout)
	defer cancel()

	id := fmt.Sprint("liveness-", partition)
	client, err := kgo.NewClient(kgo.SeedBrokers(witness.Addr()), kgo.TransactionalID(id), kgo.WithContext(ctx),
		kgo.RecordPartitioner(kgo.ManualPartitioner()))
	if err != nil {
		return err
	}
	context.AfterFunc(ctx, client.Close) // also fails records that are in flight

	if err := client.BeginTransaction(); err != nil {
		return fmt.Errorf("begin transaction %s: %w", id, err)
	}
	if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Partition: partition}).FirstErr(); err != nil {
		return fmt.Errorf("produce to partition %d: %w", partition, err)
	}
	if err := client.EndTransaction(ctx, kgo.TryCommit); err != nil {
		return fmt.Errorf("commit transaction %s: %w", id, err)
	}

	var offsets kadm.Offsets
	offsets.AddOffset(topic, partition, 1, -1)
	if err := kadm.NewClient(client).CommitAllOffsets(ctx, id, offsets); err != nil {
		return fmt.Errorf("commit offset of group %s: %w", id, err)
	}
	return nil
}

// checkStatus verifies that the witness is ready and reports an unhealthy cluster, and that a faulty
// node is neither ready nor in sync.
func (r *Run) checkStatus(ctx context.Context, f *Fault, witness *cluster.Node, topic string) error {
	isUnready := func(n int) bool {
		ctx, cancel := context.WithTimeout(ctx, time.Second) // a paused node does not respond
		defer cancel()
		_, err := r.node(n).Get(ctx, "/readyz")
		return err != nil
	}
	if !slices.ContainsFunc(f.Nodes, isUnready) {
		return fmt.Errorf("nodes %v are ready", f.Nodes)
	}

	h, err := witness.Health(ctx)
	if err == nil && h.Healthy {
		err = errors.New("the cluster is reported as healthy")
	}
	return errors.Join(err, witness.Ready(ctx), checkEvicted(f, witness, topic))
}

// checkEvicted verifies that a single faulty node is in no ISR, and therefore leads no partition.
// Both ends of a broken link continue to replicate from the other nodes.
func checkEvicted(f *Fault, witness *cluster.Node, topic string) error {
	ctx, cancel := context.WithTimeout(context.Background(), recoveryTimeout)
	defer cancel()

	t, err := witness.Topic(ctx, topic)
	for _, p := range t.Partitions {
		if len(f.Nodes) == 1 && slices.Contains(p.ISR, int32(f.Nodes[0])) {
			return fmt.Errorf("partition %d has leader %d and ISR %v", p.Partition, p.Leader, p.ISR)
		}
	}
	return err
}
