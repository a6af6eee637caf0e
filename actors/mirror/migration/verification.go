package migration

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/protocol/backoff"
	"github.com/troupe-mq/troupe/storage/panics"
)

// DefaultParallelism is the default number of partitions that a Verification compares concurrently.
const DefaultParallelism = 8

// Verification compares a mirror with its source. Both may be in use. The zero value compares all
// topics.
type Verification struct {
	Topics    string   // regular expression; empty selects all of the mirror's topics
	Parallel  int      // 0 selects DefaultParallelism
	Accept    []string // see diff.Acceptable
	Principal string   // the mirror's user on the source, or empty
	// OnProgress, if set, is called after each fetch and each partition. Calls are serialized.
	OnProgress func(Progress)
}

// Progress is the state of a Verification's comparison of records.
type Progress struct {
	Partitions, TotalPartitions int
	Offsets, TotalOffsets       int64 // the total is an estimate
}

// Result is the outcome of a Verification. The clusters match if no difference is blocking.
type Result struct {
	Partitions  []Comparison `json:"partitions"`
	Records     int64        `json:"records"` // sum of all partitions
	Differences diff.List    `json:"differences"`
}

// Run compares the records that both clusters retain, the log bounds, the group offsets and the
// ACLs. Batches are compared by checksum. Compacted topics are compared by the latest committed
// record of each key, because each cluster compacts on its own.
func (v Verification) Run(ctx context.Context, status mirror.Status, from, to source.Client) (Result, error) {
	var r Result
	selected, err := source.NewFilter(v.Topics)
	selector, errSelector := source.NewSelector(status.Options)
	if err := errors.Join(err, errSelector, diff.CheckAccepted(v.Accept)); err != nil {
		return r, err
	}

	c := verifier{Verification: v, status: status.Filter(selected), selector: selector, selected: selected}
	if len(c.status.Topics) == 0 {
		return r, errors.New("no topic to compare: check the topic patterns and the source permissions")
	}

	err = retryRead(ctx, func() (err error) {
		r.Differences, err = c.compareMetadata(ctx, from, to)
		return err
	})
	if err == nil {
		r.Partitions, err = c.comparePartitions(ctx)
	}
	if err == nil {
		r.Differences, err = c.confirm(ctx, r.Differences)
	}
	if err != nil {
		return Result{}, err
	}

	c.conclude(&r)
	return r, nil
}

// verifier is one run of a Verification.
type verifier struct {
	Verification
	status   mirror.Status // of the selected topics
	selector source.Selector
	selected func(topic string) bool

	// compareMetadata sets the following fields.
	origin, local cluster
	scope         diff.Scope
	comparedAt    time.Time

	mu       sync.Mutex
	progress Progress
}

func runConcurrently(all ...func()) {
	var running panics.Group
	for _, f := range all {
		running.Go(f)
	}
	running.Wait()
}

// newScope selects the mirror's topics and the selected source topics that it lacks. It skips local
// topics outside the mirror, which can belong to another mirror.
func (v *verifier) newScope() diff.Scope {
	scope := diff.Scope{
		Topics: make(map[string]diff.Phase), Selector: v.selector, Partial: v.Topics != "",
		FollowLogStart: v.status.Options.FollowLogStart, Principal: v.Principal,
	}
	for _, name := range v.selector.Topics(v.origin.layout) {
		if _, exists := v.local.layout.Topics[name]; !exists && v.selected(name) {
			scope.Topics[name] = diff.Copying
		}
	}
	for _, t := range v.status.Topics {
		scope.Topics[t.Name] = diff.Promoted
		if t.State == mirror.TopicMirroring {
			scope.Topics[t.Name] = diff.Copying
		}
	}
	return scope
}

func (v *verifier) compareMetadata(ctx context.Context, from, to source.Client) (diff.List, error) {
	var err error
	if v.origin, err = openCluster(ctx, from, "source", v.status.SourceClusterID); err != nil {
		return nil, err
	}
	if v.local, err = openCluster(ctx, to, "destination", v.status.ClusterID); err != nil {
		return nil, err
	}

	v.scope = v.newScope()
	v.comparedAt = time.Now()
	reader := func(c cluster) diff.Reader {
		return diff.Reader{
			Remote: c.Remote(), Layout: c.layout, Selector: v.selector, Concurrently: runConcurrently,
			Topics: slices.Sorted(maps.Keys(v.scope.Topics)),
		}
	}

	// The destination follows the source, so reading it first prevents it from appearing ahead.
	b := reader(v.local).Destination(ctx)
	if b.Logs, err = reader(v.local).Logs(ctx); err != nil {
		return nil, fmt.Errorf("read the destination: %w", err)
	}
	a := reader(v.origin).Source(ctx)
	if a.Logs, err = reader(v.origin).Logs(ctx); err != nil {
		return nil, fmt.Errorf("read the source: %w", err)
	}

	v.progress = Progress{TotalPartitions: len(v.status.Partitions)}
	for _, p := range v.status.Partitions {
		commonStart := max(a.Logs[p.Key()].Start, b.Logs[p.Key()].Start)
		v.progress.TotalOffsets += max(0, p.End-commonStart)
	}
	return diff.Compare(v.scope, a, b), nil
}

// maxSyncWait limits the time that a verification allows for a synchronization.
const maxSyncWait = 30 * time.Second

// confirm compares the metadata again if a running mirror may not have copied a recent change yet.
// Only a difference that persists for two sync intervals remains blocking.
func (v *verifier) confirm(ctx context.Context, first diff.List) (diff.List, error) {
	type identity struct{ kind, subject string }
	pending := make(map[identity]bool)
	for _, d := range first {
		if d.Blocking && !slices.Contains(v.Accept, d.Kind) {
			pending[identity{kind: d.Kind, subject: d.Subject}] = true
		}
	}
	isCopying := slices.Contains(slices.Collect(maps.Values(v.scope.Topics)), diff.Copying)
	if len(pending) == 0 || !isCopying {
		return first, nil
	}

	interval := cmp.Or(time.Duration(v.status.Options.SyncIntervalMS)*time.Millisecond, mirror.DefaultSyncInterval)
	if 2*interval > maxSyncWait {
		return first, nil
	}
	if err := backoff.Sleep(ctx, time.Until(v.comparedAt.Add(2*interval))); err != nil {
		return nil, err
	}

	var second diff.List
	err := retryRead(ctx, func() (err error) {
		second, err = v.compareMetadata(ctx, v.origin.Client, v.local.Client)
		return err
	})
	for i, d := range second {
		isNew := !pending[identity{kind: d.Kind, subject: d.Subject}]
		if d.Kind == diff.GroupOffsets && isNew && !slices.Contains(v.Accept, d.Kind) {
			second[i].Blocking = false // The group is new since the first comparison.
		}
	}
	return second, err
}

func (v *verifier) advance(partitions int, offsets int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	p := &v.progress
	p.Partitions += partitions
	p.Offsets = min(p.Offsets+offsets, p.TotalOffsets)
	if v.OnProgress != nil {
		v.OnProgress(*p)
	}
}

// checksPerRequest is the number of partitions that share their lookups and first fetches.
const checksPerRequest = 128

func (v *verifier) comparePartitions(ctx context.Context) ([]Comparison, error) {
	all := make([]Comparison, len(v.status.Partitions))
	checks, err := v.planChecks(ctx, all)
	if err != nil {
		return nil, err
	}
	v.advance(len(all)-len(checks), 0)

	ctx, fail := context.WithCancelCause(ctx)
	defer fail(nil)

	slots := make(chan struct{}, max(1, cmp.Or(v.Parallel, DefaultParallelism)))
	var running panics.Group
	var preparedAt time.Time
	for i, c := range checks {
		slots <- struct{}{}
		if ctx.Err() != nil {
			break
		}
		if i%checksPerRequest == 0 {
			v.prepare(ctx, checks[i:min(i+checksPerRequest, len(checks))]...)
			preparedAt = time.Now()
		}

		// A check that has waited for large partitions must not miss recent writes to the source.
		isPrepared := c.err == nil && time.Since(preparedAt) < maxBoundsAge
		running.Go(func() {
			defer func() { <-slots }()
			if err := v.runCheck(ctx, c, isPrepared); err != nil {
				fail(err)
			}
			v.advance(1, 0)
		})
	}
	running.Wait()
	return all, context.Cause(ctx)
}

// maxBoundsAge limits the time between the preparation of a check and its start.
const maxBoundsAge = 30 * time.Second

// planChecks initializes one result for each partition, and returns the checks of those whose
// records must be read.
func (v *verifier) planChecks(ctx context.Context, results []Comparison) (checks []*recordCheck, _ error) {
	settings := v.origin.Settings(ctx, slices.Collect(maps.Keys(v.scope.Topics)))
	for i, p := range v.status.Partitions {
		results[i] = Comparison{Topic: p.Topic, Partition: p.Partition}
		switch s := settings[p.Topic]; {
		case errors.Is(s.Err, kerr.UnknownTopicOrPartition):
			if p.State != mirror.Promoted {
				results[i].Difference = "the topic exists only in the destination"
			}
		case s.Err != nil:
			return nil, fmt.Errorf("read the source settings of %s: %w", p.Topic, s.Err)
		case p.State == mirror.Promoted && p.End == 0 &&
			int(p.Partition) >= len(v.origin.layout.Topics[p.Topic].Partitions):
			// The partition was added after the promotion.
		case p.State == mirror.Unavailable:
			return nil, fmt.Errorf("%s has no leader in the destination", p.Key())
		default:
			compacted := strings.Contains(s.Values["cleanup.policy"], "compact")
			checks = append(checks, &recordCheck{result: &results[i], status: p, compacted: compacted})
		}
	}
	return checks, nil
}

// runCheck runs c, and prepares it again for each retry.
func (v *verifier) runCheck(ctx context.Context, c *recordCheck, isPrepared bool) error {
	defer func() { c.origin, c.local = nil, nil }() // The readers retain their last responses.

	return retryRead(ctx, func() error {
		if !isPrepared {
			v.prepare(ctx, c)
		}
		isPrepared = false
		return c.run(ctx)
	})
}

// uncomparedTopics reports the selected topics whose local topic is not part of the mirror, and the
// promoted topics that the source has deleted.
func (v *verifier) uncomparedTopics() (found diff.List) {
	problems := make(map[string]string)
	for _, text := range v.status.Sync.Problems {
		subject, detail := mirror.SplitProblem(text)
		problems[subject] = detail
	}

	for _, name := range v.selector.Topics(v.origin.layout) {
		if _, compared := v.scope.Topics[name]; !compared && v.selected(name) {
			// Only a running mirror knows whether another mirror copies the topic.
			problem := problems["topic "+name]
			found.Addf(diff.Incomplete, problem != "", "topic "+name, "is not compared: %s",
				cmp.Or(problem, "the local topic does not belong to this mirror"))
		}
	}

	for _, t := range v.status.Topics {
		if t.State == mirror.TopicPromoted && !v.origin.layout.IsUserTopic(t.Name) {
			found.Addf(diff.NoRecords, false, "topic "+t.Name, "is not compared, because the source has deleted it")
		}
	}
	return found
}

// conclude adds the results of the partitions to r.Differences.
func (v *verifier) conclude(r *Result) {
	found := v.uncomparedTopics()
	for _, c := range r.Partitions {
		r.Records += c.Records
		switch subject := (source.Key{Topic: c.Topic, Index: c.Partition}).String(); {
		case c.Difference != "":
			found.Addf(diff.Incomplete, true, subject, "%s", c.Difference)
		case c.Uncopied > 0 && v.scope.Topics[c.Topic] == diff.Promoted:
			found.Addf(diff.LateWrites, true, subject, "the source has %d offsets after the cutover", c.Uncopied)
		case c.Records == 0 && c.Uncopied+c.Deleted > 0:
			found.Addf(diff.NoRecords, false, subject, "the clusters have no records in common to compare")
		}
	}

	if r.Records == 0 {
		found.Addf(diff.NoRecords, true, "mirror", "no records were compared")
	}
	r.Differences = append(found, r.Differences...).Resolve(v.Accept)
}
