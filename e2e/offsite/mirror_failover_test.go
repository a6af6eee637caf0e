package offsite

import (
	"bytes"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/migration"
	"github.com/troupe-mq/troupe/e2e/troupetest"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

var failoverRuns = flag.Int("runs", 2, "number of randomized failovers")

// savedValues returns the values and markers in the files of a failback.
func (s *mirrorSite) savedValues(dir string) (values []string) {
	files, _ := filepath.Glob(filepath.Join(dir, "*.jsonl")) // The pattern is valid.
	for _, file := range files {
		text, err := os.ReadFile(file)
		s.check(err)
		for line := range bytes.Lines(text) {
			var r migration.SavedRecord
			s.check(json.Unmarshal(line, &r))
			values = append(values, string(r.Value)+r.Marker)
		}
	}
	return values
}

func TestMirrorFailoverAndFailback(t *testing.T) {
	t.Parallel()
	a, b := startMirrorSite(t, troupetest.Topic("t", 1), troupetest.Topic("unchanged", 1)), startMirrorSite(t)
	open := a.begin("t", "open")
	a.produce(a.Client(), "t", "copied")
	b.mirrorFrom(a, metadata.MirrorOptions{})
	b.awaitCopy(a)
	a.Kill(1)
	before := b.awaitStatus("the fetches fail", func(s mirror.Status) bool { return s.Failing == 2 })
	cutover := b.promote(mirror.PromoteOptions{Force: true})
	if p := cutover.Partitions[0]; p.End != 2 || len(p.Aborted) != 1 || p.Aborted[0].FirstOffset != 0 {
		t.Fatalf("got %+v, want end offset 2 and one aborted transaction", p)
	}
	b.check(expect(cutover.LagSeconds >= before.LagSeconds, true))
	b.produce(b.Client(), "t", "new")

	a.Restart(1)
	a.produce(a.Client(), "t", "divergent")
	a.check(open.EndTransaction(a.ctx, kgo.TryCommit))
	a.awaitValues("t", "open copied divergent")
	if _, err := b.failback(a, cutover, t.TempDir()).Run(b.ctx); err == nil {
		t.Fatal("the failback ran on the promoted cluster")
	}
	if _, err := a.failback(b, cutover, "").Run(a.ctx); !errors.Is(err, migration.ErrDiverged) {
		t.Fatalf("reversal of a divergent cluster: %v", err)
	}
	f, id := a.failback(b, cutover, t.TempDir()), a.topic("unchanged").ID
	for _, want := range []string{"[{t 0 2 4}]", "[]"} { // The second run changes nothing.
		plan, err := f.Plan(a.ctx)
		a.check(errors.Join(err, expect(fmt.Sprint(plan.Diverged), want), errOf(f.Run(a.ctx))))
		a.check(expect(a.differences(b), ""))
	}
	a.awaitValues("t", "copied new")
	a.check(expect(fmt.Sprint(a.savedValues(f.SaveDir)), "[open divergent commit]"))
	a.check(expect(a.topic("unchanged").ID, id))
}

// failoverWorkload writes unique values to topic t, with and without transactions.
type failoverWorkload struct {
	*mirrorSite
	random             *rand.Rand
	prefix             string
	txn                *kgo.Client
	count              int
	open, acknowledged []*kgo.Record // acknowledged excludes open and aborted transactions
}

const randomPartitions = 3

func (w *failoverWorkload) write(client *kgo.Client) (records []*kgo.Record) {
	for range 1 + w.random.IntN(8) {
		w.count++
		records = append(records,
			&kgo.Record{Topic: "t", Partition: w.random.Int32N(randomPartitions),
				Value: fmt.Append(nil, w.prefix, w.count)})
	}
	w.check(client.ProduceSync(w.ctx, records...).FirstErr())
	return records
}

func (w *failoverWorkload) endTransaction() {
	commit := w.random.IntN(3) > 0
	if w.check(w.txn.EndTransaction(w.ctx, kgo.TransactionEndTry(commit))); commit {
		w.acknowledged = append(w.acknowledged, w.open...)
	}
	w.open = nil
}

// run performs a random number of writes, and kills nodes of the given clusters.
func (w *failoverWorkload) run(victims ...*mirrorSite) {
	for range w.random.IntN(30) {
		switch n := w.random.IntN(16); {
		case n < len(victims):
			id := 1 + w.random.IntN(3)
			victims[n].Kill(id)
			w.acknowledged = append(w.acknowledged, w.write(w.client.Client)...)
			victims[n].Restart(id)
		case n < 8:
			w.acknowledged = append(w.acknowledged, w.write(w.client.Client)...)
		case w.open == nil:
			w.check(w.txn.BeginTransaction())
			w.open = w.write(w.txn)
		case n < 12:
			w.open = append(w.open, w.write(w.txn)...)
		default:
			w.endTransaction()
		}
	}
}

func reportedLost(cutover mirror.Status, r *kgo.Record) bool {
	p := cutover.Partitions[r.Partition]
	return r.Offset >= p.End || slices.ContainsFunc(p.Aborted, func(a mirror.AbortedTransaction) bool {
		return a.ProducerID == r.ProducerID && r.Offset >= a.FirstOffset
	})
}

// After a failover and a failback, both clusters contain exactly the acknowledged records outside
// the reported loss, and the saved files contain the rest. The subtest name seeds the workload, but
// not the timing.
func TestMirrorRandomizedFailover(t *testing.T) {
	longtest.Require(t)
	for seed := range *failoverRuns {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			random := rand.New(rand.NewPCG(uint64(seed), 0))
			a := startMirrorSite(t, troupetest.Nodes(3), troupetest.Topic("t", randomPartitions))
			b := startMirrorSite(t, troupetest.Nodes(3))
			onA := &failoverWorkload{mirrorSite: a, random: random, prefix: "a", txn: a.transactional("app")}
			onB := &failoverWorkload{mirrorSite: b, random: random, prefix: "b", txn: b.transactional("app")}
			b.mirrorFrom(a, metadata.MirrorOptions{})
			onA.run(a, b)
			b.awaitCopy(a)
			onA.run(a, b)
			reconnect := a.intercept(kmsg.Fetch, nil)
			onA.run(b)
			cutover := b.promote(mirror.PromoteOptions{Force: true})
			onB.run(b)
			onA.endTransaction()
			reconnect()

			dir := t.TempDir()
			a.eventually("the failback completes",
				func() error { return errOf(a.failback(b, cutover, dir).Run(a.ctx)) })
			onB.run(a, b)
			onB.endTransaction()
			a.check(expect(a.differences(b), ""))
			a.promote(mirror.PromoteOptions{})

			var want []string
			saved, lost := a.savedValues(dir), 0
			for i, r := range slices.Concat(onA.acknowledged, onB.acknowledged) {
				if i >= len(onA.acknowledged) || !reportedLost(cutover, r) {
					want = append(want, string(r.Value))
				} else if lost++; !slices.Contains(saved, string(r.Value)) {
					t.Errorf("the lost record %s was not saved", r.Value)
				}
			}
			slices.Sort(want)
			for _, s := range []*mirrorSite{a, b} {
				s.check(expect(fmt.Sprint(slices.Sorted(slices.Values(s.committed("t")))), fmt.Sprint(want)))
			}
			t.Logf("%d records retained, %d reported lost and saved", len(want), lost)
		})
	}
}
