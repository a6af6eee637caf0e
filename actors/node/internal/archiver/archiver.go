// Package archiver moves the records of locally led partitions to the object store (ADR 88).
//
// A scheduler queues each tiered partition once per interval, and a bounded set of workers
// processes the queue one segment at a time. A separate collector deletes objects. The archiver has
// no durable state: it exchanges messages with the replica actors, and a new leader continues from
// the replicated manifest.
//
// Invariants:
//   - An object is added to the manifest only after its upload succeeded, and only in the epoch in
//     its name.
//   - Uploads start only after a majority of the replicas has read an object from this node's
//     bucket.
//   - Objects are written and deleted only through tiering.Owner.
//   - No segment or page key is written twice.
//   - An idle partition causes no requests after one orphan sweep per leader epoch.
//
// Start reading in upload.go, then collect.go.
package archiver

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/replica"
	"github.com/troupe-mq/troupe/actors/tiering"
	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// Options holds the dependencies of an Archiver.
type Options struct {
	Replicas func() []*replica.Ref
	Settings nodectx.Settings
	Memory   int64 // budget for upload buffers, in bytes
	// ClusterTime returns the time that a majority of the nodes has reached, in Unix milliseconds,
	// or 0. It blocks.
	ClusterTime func() int64
	// SyncMetadata blocks until the image contains all committed changes. No data may be deleted if
	// it fails.
	SyncMetadata func() error
	Submit       func(context.Context, metadata.Command) error
}

// Archiver runs a node's tiered storage tasks. It is safe for concurrent use.
type Archiver struct {
	Options
	node         *nodectx.Node
	owner        *tiering.Owner  // nil without an object store
	buffers      sync.Pool       // of *[]byte
	sharesBucket nodectx.NodeSet // peers that have read a probe object of this process
	pass         atomic.Int64    // number of the latest collector pass

	mu          sync.Mutex
	partitions  map[storage.RaftGroupID]*ledPartition
	queue       []*ledPartition
	workers     int
	maxWorkers  int
	clusterTime int64 // as of the latest interval
	nonce       uint64
	pacer       uploadPacer
	bucketErr   error // result of the startup check or the latest collection
	renewErr    error // result of the latest claim renewal
}

// ledPartition is the state of one partition during one leader epoch and under one owner ID.
type ledPartition struct {
	ref   *replica.Ref
	epoch int32
	dir   string

	orphansDue atomic.Int64 // collector pass by which all abandoned uploads have ended

	// Accessed only by the worker that dequeued the partition.
	loadPage     remotelog.PageLoader
	pendingSince time.Time // first observation of the records that await upload
	denied       bool      // the rate limit denied an upload during the latest call to archive
	mayOrphan    bool      // an upload was started but is not known to be in the manifest

	// Accessed only by the collector.
	sweptTo      int64         // log start at the latest sweep
	orphansSwept int64         // pass of the latest orphan sweep
	orphansHeld  bool          // that sweep found protected objects
	heldBy       tiering.Holds // holds in effect when a sweep last found protected objects

	// Guarded by Archiver.mu.
	queued    bool   // in the queue or being processed
	throttled bool   // waiting in Archiver.pacer
	decided   uint64 // see tiering.Sweep
	status    PartitionStatus
}

// PartitionStatus describes the uploads of a locally led partition.
type PartitionStatus struct {
	PendingBytes int64 // estimated size of the records that are not uploaded
	Err          error // cause of the latest attempt's failure, or nil
}

// Status is a snapshot of an Archiver.
type Status struct {
	Partitions map[storage.RaftGroupID]PartitionStatus
	BucketErr  error // set while the startup check, claim renewal or object deletion fails
}

// New returns an idle Archiver.
func New(node *nodectx.Node, o Options) *Archiver {
	a := &Archiver{Options: o, node: node}
	if node.Bucket != nil {
		a.owner = tiering.NewOwner(node.Bucket, ownerCluster{node, a}, node.Log, a.interval())
	}
	return a
}

// Status returns the current status.
func (a *Archiver) Status() Status {
	a.mu.Lock()
	defer a.mu.Unlock()
	s := Status{make(map[storage.RaftGroupID]PartitionStatus, len(a.partitions)), cmp.Or(a.bucketErr, a.renewErr)}
	for id, p := range a.partitions {
		s.Partitions[id] = p.status
	}
	return s
}

func (a *Archiver) interval() time.Duration {
	return a.Settings.Millis("remote.log.manager.task.interval.ms")
}

func (a *Archiver) requestTimeout() time.Duration {
	return a.Settings.Millis("object.store.request.timeout.ms")
}

// orphanDelay is the number of collector passes after which an abandoned upload is assumed to have
// ended. An object that appears later remains until the next sweep. Unlike a deadline, a count is
// unaffected by clock changes.
func (a *Archiver) orphanDelay() int64 { return int64(2*a.requestTimeout()/a.interval()) + 2 }

// scheduleOrphanSweep requests a sweep of the partition's whole directory after the current uploads
// have ended.
func (a *Archiver) scheduleOrphanSweep(p *ledPartition) {
	p.orphansDue.Store(a.pass.Load() + a.orphanDelay())
}

// Run archives partitions until the node stops.
func (a *Archiver) Run() {
	if a.node.Bucket != nil {
		a.node.StartTask(a.renewClaim)
		a.node.StartTask(func() {
			a.checkBucket()
			c := &collector{Archiver: a}
			a.node.Every(a.interval(), func(time.Time) { a.setBucketError(&a.bucketErr, c.collect()) })
		})
	}
	a.node.Every(a.interval(), func(time.Time) {
		if a.trackPartitions() {
			a.enqueueAll(a.ClusterTime())
		}
	})
}

// checkBucket repeats the startup check until it passes. The node serves clients meanwhile, so that
// a restart during a bucket outage does not affect local data.
func (a *Archiver) checkBucket() {
	key := fmt.Sprintf("checks/%d-%x", a.node.ID, a.node.Identity().Incarnation)
	for ; !a.node.Stopped(); a.node.Sleep(a.interval()) {
		err := a.owner.CheckFormat(a.node.Context)
		if err == nil {
			err = objstore.Check(a.node.Context, a.node.Bucket, key)
		}
		if a.setBucketError(&a.bucketErr, err); err == nil {
			return
		}
	}
}

func (a *Archiver) setBucketError(field *error, err error) {
	a.mu.Lock()
	before := *field
	*field = err
	a.mu.Unlock()
	if before == nil && err != nil && !a.node.Stopped() {
		a.node.Log.Error("object store check or cleanup failed; verify object.store.url, credentials and permissions",
			"error", err)
	}
}

// topicOf returns the metadata of a replica. The topic is nil if it was deleted.
func (a *Archiver) topicOf(ref *replica.Ref) (*metadata.Topic, *metadata.Partition) {
	image := a.node.Image()
	p := image.RaftGroup(ref.RaftGroup)
	if p == nil {
		return nil, nil
	}
	return image.Topics[p.Topic], p
}

// trackPartitions updates the set of led partitions that may have remote data, and reports whether
// any exists.
func (a *Archiver) trackPartitions() bool {
	image, refs := a.node.Image(), a.Replicas()
	a.mu.Lock()
	defer a.mu.Unlock()
	led := make(map[storage.RaftGroupID]*ledPartition)
	for _, ref := range refs {
		v := ref.View()
		t, part := a.topicOf(ref)
		if t == nil || v.Role != replica.Leader {
			continue
		}
		// Tiering may have been disabled during the first upload, which leaves an orphan.
		if tier := t.Settings().Tier; !tier.Enabled && !tier.DeleteOnDisable && !v.Source().Remote.Used {
			continue
		}
		p, dir := a.partitions[ref.RaftGroup], remotelog.PartitionDir(image.BucketOwnerID(), t.ID, part.Index)
		if p == nil || p.ref != ref || p.epoch != v.Epoch || p.dir != dir {
			p = &ledPartition{
				ref: ref, epoch: v.Epoch, dir: dir, loadPage: tiering.PageLoader(a.node.Context, a.node.Bucket),
			}
			a.scheduleOrphanSweep(p)
		}
		led[ref.RaftGroup] = p
	}
	// Retain every partition for its whole epoch. A second instance could upload concurrently with
	// the first.
	for id, p := range a.partitions {
		if led[id] == nil && p.leaderView() != nil && slices.Contains(refs, p.ref) {
			led[id] = p
		}
	}
	a.partitions = led
	return len(led) > 0
}

// leaderView returns the current view, or nil if the partition's epoch has ended.
func (p *ledPartition) leaderView() *replica.View {
	if v := p.ref.View(); v.Role == replica.Leader && v.Epoch == p.epoch {
		return v
	}
	return nil
}

// sortedLocked returns the partitions in a deterministic order. The caller must hold a.mu.
func (a *Archiver) sortedLocked() (all []*ledPartition) {
	for _, id := range slices.Sorted(maps.Keys(a.partitions)) {
		all = append(all, a.partitions[id])
	}
	return all
}

// A segment can be in memory twice during its upload, because some storage clients copy it. Its
// size is chosen so that targetWorkers uploads fit in the budget.
const (
	segmentCopies   = 2
	targetWorkers   = 4
	minSegmentBytes = 1 << 20
	maxSegmentBytes = 12 << 20 // must be uploaded within one request deadline
)

func (a *Archiver) segmentBytes() int64 {
	return min(max(a.Memory/segmentCopies/targetWorkers, minSegmentBytes), maxSegmentBytes)
}

func (a *Archiver) enqueueAll(clusterTime int64) {
	maxWorkers := min(a.Settings.Number("remote.log.manager.copier.thread.pool.size"),
		max(a.Memory/segmentCopies/a.segmentBytes(), 1))
	a.mu.Lock()
	defer a.mu.Unlock()
	a.clusterTime = clusterTime
	for _, p := range a.sortedLocked() {
		if !p.queued {
			p.queued, a.queue = true, append(a.queue, p)
		}
	}
	a.maxWorkers = int(maxWorkers)
	for range min(a.maxWorkers-a.workers, len(a.queue)) {
		if a.node.StartTask(a.work) {
			a.workers++
		}
	}
}

// work processes the queue until it is empty and no upload waits for the rate limit. A partition
// with a backlog returns to the end of the queue.
func (a *Archiver) work() {
	for p, now := a.dequeue(); p != nil; p, now = a.dequeue() {
		p.denied = false
		more, err := a.archive(p, now)
		a.mu.Lock()
		if !p.denied {
			a.pacer.remove(p)
		}
		// A denied upload does not show that an earlier failure is resolved.
		if !errors.Is(err, errLeadershipLost) && (err != nil || !p.denied) {
			p.status.Err = err
		}
		if p.queued = more; more {
			a.queue = append(a.queue, p)
		}
		a.mu.Unlock()
	}
}

// dequeue returns the next partition and the cluster time, or nil if the worker must exit. It
// blocks while the only remaining work is waiting for the rate limit.
func (a *Archiver) dequeue() (*ledPartition, int64) {
	a.mu.Lock()
	defer a.mu.Unlock()
	for a.workers <= a.maxWorkers && !a.node.Stopped() {
		a.pacer.limiter.SetRate(float64(a.Settings.Number("remote.log.manager.copy.max.bytes.per.second")))
		p, delay := a.pacer.next(a.node.Now())
		if p == nil && len(a.queue) > 0 {
			p = a.queue[0]
			a.queue[0], a.queue = nil, a.queue[1:]
		}
		if p != nil {
			p.queued = true
			return p, a.clusterTime
		}
		if delay == 0 {
			break
		}
		a.mu.Unlock()
		a.node.Sleep(min(delay, a.interval(), time.Second)) // Follows the queue and changes of the limit.
		a.mu.Lock()
	}
	a.workers--
	return nil, 0
}
