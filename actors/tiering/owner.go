package tiering

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/objstore"
)

const (
	minRenewInterval = time.Second
	maxRenewInterval = 10 * time.Second
	// takeoverIntervals is the number of intervals for which a restarted cluster watches its marker
	// before it concludes that no other copy is running.
	takeoverIntervals = 3
	// objectionIntervals is the number of renewals that it then skips, so that a copy that is also
	// watching can see its tentative claim and revoke the owner ID.
	objectionIntervals = 1
	// confirmTimeout bounds the wait for both steps.
	confirmTimeout      = 3 * takeoverIntervals * maxRenewInterval
	confirmPollInterval = 100 * time.Millisecond
	commitTimeout       = 30 * time.Second
)

var errUnconfirmed = errors.New("the metadata leader has not confirmed since the cluster restarted that the cluster " +
	"owns its objects: check its access to the object store")

// MetaStatus is a node's view of the metadata Raft group at one instant.
type MetaStatus struct {
	Term                int32
	HasLeader, IsLeader bool
}

// Cluster is an Owner's interface to its node. Its methods must be safe for concurrent use.
type Cluster interface {
	actors.Runtime
	Image() *metadata.Image
	// Sync blocks until the image contains all committed changes.
	Sync() error
	// Commit blocks until the image contains the command.
	Commit(context.Context, metadata.Command) error
	MetaStatus() MetaStatus
	// Alive reports whether a node is the local node or a responsive peer.
	Alive(metadata.NodeID) bool
	// Disk returns the node's ID and a value that differs in a file-level copy of its data directory,
	// or is empty.
	Disk() (metadata.NodeID, string)
	// RequireSharedBucket returns an error unless a majority of the nodes use this node's bucket.
	RequireSharedBucket() error
	// HasDiverged reports whether members have different histories, and the operator has not chosen
	// one.
	HasDiverged() bool
}

// Owner is an objstore.Bucket that writes and deletes only the objects that the cluster provably
// owns: those under its owner ID. It is safe for concurrent use.
//
// A copy of a cluster's disks has the original's metadata, so the proof depends on the bucket. The
// metadata leader periodically commits a new claim, and then writes it to the marker object.
//
//   - If the marker contains a claim that the metadata lacks, another copy has run since the disks
//     were copied. The cluster moves to a new owner ID, as it does after mark-restored or a forced
//     recovery. It holds and reads the objects that it inherited, but never deletes them.
//   - The same applies if all nodes restart, and the leader's data directory is not the recorded
//     one or all addresses have changed. Only the addresses reveal a volume snapshot.
//   - A node does not rely on a claim from before all nodes restarted, because the original may be
//     about to renew it. The leader first watches the marker for takeoverIntervals.
//   - If two unmarked clusters restart with the same claim, either can be the original. The first
//     claim after a restart is therefore tentative, and the cluster that it supersedes revokes the
//     owner ID. Both move to new IDs, and neither deletes the objects that they share.
//   - A missing marker indicates a missing mount or a wrong URL, and fails all writes.
type Owner struct {
	objstore.Bucket
	cluster  Cluster
	log      *slog.Logger
	interval time.Duration
	claiming actors.Semaphore // held while the node claims a new owner ID

	checking      actors.Semaphore // guards bucketChecked and the objects in checkDir
	checkDir      string           // random, because a copy of the node has the same identity
	bucketChecked bool

	formatChecked atomic.Bool
	movedToken    atomic.Value // token of an inherited claim since which all nodes have moved
	confirmedID   atomic.Value // owner ID that this running cluster is known to have claimed
	revokedID     atomic.Value // owner ID that checkRevocation found to be revoked
	acquiredID    atomic.Value // result of the latest Acquire

	watched time.Duration // time without a foreign claim; accessed only by Renew
}

// NewOwner wraps b. It limits interval to the supported range of renewal intervals.
func NewOwner(b objstore.Bucket, c Cluster, log *slog.Logger, interval time.Duration) *Owner {
	return &Owner{
		Bucket: b, cluster: c, log: log, claiming: actors.NewSemaphore(),
		checking: actors.NewSemaphore(), checkDir: "checks/" + rand.Text(),
		interval: min(max(interval, minRenewInterval), maxRenewInterval),
	}
}

// Interval returns the time that must pass between two calls of Renew.
func (o *Owner) Interval() time.Duration { return o.interval }

// CheckFormat calls the function CheckFormat until it has succeeded once.
func (o *Owner) CheckFormat(ctx context.Context) error {
	if !o.formatChecked.Load() {
		if err := CheckFormat(ctx, o.Bucket); err != nil {
			return err
		}
		o.formatChecked.Store(true)
	}
	return nil
}

// CheckBucket verifies the format and the contract of the bucket, until it has succeeded once. The
// cluster's first claim requires it, so no data depends on an unsuitable store.
func (o *Owner) CheckBucket(ctx context.Context) error {
	if o.cluster.Wait(actors.Forever, o.checking, ctx.Done()) != 0 {
		return ctx.Err()
	}
	defer o.checking.Release()

	if o.bucketChecked {
		return nil
	}
	if err := o.CheckFormat(ctx); err != nil {
		return err
	}

	err := objstore.Check(ctx, o.Bucket, o.checkDir)
	o.bucketChecked = err == nil
	return err
}

// Put verifies the ownership after every write. Unless the previous verification succeeded, it also
// does so before the write, so that retries do not fill the wrong bucket.
func (o *Owner) Put(ctx context.Context, key string, data []byte) error {
	if id, _ := o.acquiredID.Load().(string); id == "" || !owns(id, key) {
		if err := o.requireOwned(ctx, key); err != nil {
			return err
		}
	}

	if err := o.Bucket.Put(ctx, key, data); err != nil {
		return err
	}
	return o.requireOwned(ctx, key)
}

// Delete verifies the ownership before it deletes the object.
func (o *Owner) Delete(ctx context.Context, key string) error {
	return o.DeleteBatch(ctx, []string{key})
}

func owns(ownerID, key string) bool {
	return strings.HasPrefix(strings.TrimPrefix(key, holdsDir), ownerID+"/")
}

// requireOwned returns an error unless all keys are under the current owner ID. Every write and
// deletion also checks for a revocation, which another cluster can write at any time.
func (o *Owner) requireOwned(ctx context.Context, keys ...string) error {
	if err := o.checkRevocation(ctx); err != nil {
		return err
	}

	id, err := o.Acquire(ctx)
	if err != nil {
		return err
	}

	for _, key := range keys {
		if !owns(id, key) {
			return fmt.Errorf("object %s belongs to another cluster: this cluster's owner ID is now %s", key, id)
		}
	}
	return nil
}

// Acquire verifies the cluster's claim, or creates one, and returns the owner ID. After all nodes
// have restarted, it blocks until the metadata leader has renewed the claim.
func (o *Owner) Acquire(ctx context.Context) (ownerID string, err error) {
	defer func() { o.acquiredID.Store(ownerID) }()

	for waited := time.Duration(0); ; {
		claim, _, err := o.resolve(ctx)
		if err != nil {
			return "", err
		}
		if o.isConfirmed(claim) {
			return claim.OwnerID, nil
		}

		for ; !o.isConfirmed(o.cluster.Image().Bucket.Claim); waited += confirmPollInterval {
			if waited >= confirmTimeout || o.cluster.Wait(confirmPollInterval, ctx.Done()) == 0 {
				return "", errors.Join(errUnconfirmed, ctx.Err())
			}
		}
	}
}

// isConfirmed reports whether the cluster has claimed the owner ID since its nodes last restarted
// together. A copy cannot have a leader in the term of a claim that it inherited, because it must
// first hold an election.
func (o *Owner) isConfirmed(claim metadata.BucketClaim) bool {
	s := o.cluster.MetaStatus()
	isFinal := claim.Sequence > 0 && !claim.Tentative
	isFromCurrentTerm := s.HasLeader && s.Term == claim.Term
	if isFinal && isFromCurrentTerm {
		o.confirmedID.Store(claim.OwnerID)
	}
	return o.confirmedID.Load() == claim.OwnerID
}

// IsWaiting reports whether writes and deletions wait for the confirmation that follows a restart.
func (o *Owner) IsWaiting() bool {
	claim := o.cluster.Image().Bucket.Claim
	return claim.Sequence > 0 && !o.isConfirmed(claim)
}

// Renew renews the claim on the metadata leader. Every node must call it periodically, and never
// concurrently. It sends no requests until the cluster has written to the bucket.
func (o *Owner) Renew(ctx context.Context) error {
	// Only uninterrupted watching counts, so a failed check or a lost leadership restarts the count.
	watched := o.watched
	o.watched = 0

	claim := o.cluster.Image().Bucket.Claim
	// Followers record the confirmation too, so that a failover does not interrupt the renewals.
	if confirmed := o.isConfirmed(claim); claim.Sequence == 0 || !o.cluster.MetaStatus().IsLeader {
		if disks := o.changedDisk(); confirmed && disks != nil {
			return o.commit(ctx, metadata.UpdateBucket{Disks: disks})
		}
		return nil
	}

	if err := o.checkRevocation(ctx); err != nil {
		return err
	}
	claim, stored, err := o.resolve(ctx)
	if err != nil {
		return err
	}

	// After all nodes have restarted, only watch the marker at first, in case another copy is
	// running. The heartbeat keeps a cleanup from considering this cluster stopped meanwhile.
	confirmed := o.isConfirmed(claim)
	intervals := int64(takeoverIntervals)
	if claim.Tentative {
		intervals = objectionIntervals
	}
	watchTime := time.Duration(intervals*claim.IntervalMS) * time.Millisecond
	if !confirmed && watched < watchTime {
		o.watched = watched + o.interval
		return o.Bucket.Put(ctx, heartbeatKey(claim.OwnerID), []byte(rand.Text()))
	}

	// Compare the addresses only after the wait, so that all nodes have had time to register.
	if !confirmed && o.allNodesMoved(claim) {
		o.movedToken.Store(claim.Token)
		return o.claimOwnerID(ctx)
	}

	// The first claim after such a restart is tentative. The restart object lets a second cluster
	// that restarts with the same claim detect the conflict; see revokeIfOriginal.
	tentative := !confirmed && !claim.Tentative
	if tentative {
		if err := o.Bucket.Put(ctx, restartKey(claim), nil); err != nil {
			return err
		}
	}

	// Publish each claim before committing the next, so that a copy cannot overtake the original by
	// retrying, and then mistake the original's marker for an old one of its own.
	if stored.Sequence < claim.Sequence {
		if err := o.publish(ctx); err != nil {
			return err
		}
	}
	return o.commitClaim(ctx, claim, claim.OwnerID, tentative)
}

// changedDisk returns the update that records this node's data directory, or nil if none is needed.
func (o *Owner) changedDisk() map[metadata.NodeID]string {
	if node, disk := o.cluster.Disk(); disk != "" && disk != o.cluster.Image().Bucket.Disks[node] {
		return map[metadata.NodeID]string{node: disk}
	}
	return nil
}

// leadsFromCopiedDisk reports whether this node leads a restarted cluster from a copy of its data
// directory. A node that is moved while the cluster runs records its new directory as a follower.
func (o *Owner) leadsFromCopiedDisk(claim metadata.BucketClaim) bool {
	node, _ := o.cluster.Disk()
	return o.cluster.Image().Bucket.Disks[node] != "" && o.changedDisk() != nil &&
		o.cluster.MetaStatus().IsLeader && !o.isConfirmed(claim)
}

// checkRevocation records whether the owner ID is revoked, for the next comparison.
func (o *Owner) checkRevocation(ctx context.Context) error {
	id := o.cluster.Image().BucketOwnerID()
	revoked, err := exists(ctx, o.Bucket, revocationKey(id))
	if revoked {
		o.revokedID.Store(id)
	}
	return err
}

// errNeedsOwnerID means that the cluster has no owner ID or cannot continue to use it.
var errNeedsOwnerID = errors.New("the cluster is claiming a new owner ID in the object store: retry")

// resolve returns a claim that the marker does not contradict, and that marker. If necessary, it
// claims a new owner ID.
func (o *Owner) resolve(ctx context.Context) (metadata.BucketClaim, marker, error) {
	if err := o.CheckFormat(ctx); err != nil {
		return metadata.BucketClaim{}, marker{}, err
	}

	c, err := o.compare(ctx)
	if errors.Is(err, errNeedsOwnerID) {
		if err = o.claimOwnerID(ctx); err == nil {
			c, err = o.compare(ctx)
		}
	}
	return c.claim, c.stored, err
}

// comparison is the result of comparing the metadata with the marker.
type comparison struct {
	claim  metadata.BucketClaim
	stored marker
	// divergence describes the evidence that the cluster is a copy, or is empty.
	divergence string
	superseded bool // the evidence is a newer claim, and the cluster is not marked as restored
}

// compare reads the marker and then the claim, so that a marker that this cluster wrote is never
// newer than the committed claim.
func (o *Owner) compare(ctx context.Context) (c comparison, err error) {
	image := o.cluster.Image()
	id := image.BucketOwnerID()
	if id == "" {
		return c, errors.New("the cluster has no ID yet: retry when it has formed")
	}

	if c.stored, err = readMarker(ctx, o.Bucket, id); errors.Is(err, objstore.ErrNotFound) {
		if image.Bucket.Claim.Sequence > 0 {
			return c, fmt.Errorf("this node does not use the cluster's original bucket: %w; check object.store.url "+
				"and its mount, or create that object empty if the original bucket is permanently lost", err)
		}
	} else if err != nil {
		return c, err
	}

	c = o.evaluate(c.stored)
	if c.divergence != "" {
		if err := o.cluster.Sync(); err != nil { // The image may only be stale.
			return c, err
		}
		c = o.evaluate(c.stored)
	}

	switch {
	case c.claim.Sequence > 0 && c.claim.OwnerID != id:
		// The owner ID changed during the comparison, so the marker belongs to the former ID.
		return o.compare(ctx)
	case c.claim.Sequence == 0 || c.divergence != "":
		return c, errNeedsOwnerID
	}
	return c, nil
}

func (o *Owner) evaluate(stored marker) comparison {
	c := comparison{claim: o.cluster.Image().Bucket.Claim, stored: stored}

	// An older marker is no evidence, because it results from a failed or delayed write.
	markerIsNewer := stored.Sequence > c.claim.Sequence
	markerDiffers := stored.Sequence == c.claim.Sequence && stored.Token != c.claim.Token

	switch {
	case o.cluster.MetaStatus().Term-c.claim.Term >= storage.RecoveryTermGap/2:
		c.divergence = "the cluster was restored from disks or recovered by force"
	case o.leadsFromCopiedDisk(c.claim):
		c.divergence = "the cluster was started from copied data directories"
	case o.movedToken.Load() == c.claim.Token:
		c.divergence = "all nodes of the cluster restarted at other addresses"
	case o.revokedID.Load() == c.claim.OwnerID:
		c.divergence = "another copy of this cluster was started without mark-restored, or the ID was cleaned up"
	case markerIsNewer || markerDiffers:
		c.divergence = "another copy of this cluster has used the bucket"
		c.superseded = true
	}
	return c
}

// revokeIfOriginal revokes a superseded claim's owner ID if this cluster may be the original: it has
// made the claim since it started, or the other cluster also restarted with it.
func (o *Owner) revokeIfOriginal(ctx context.Context, claim metadata.BucketClaim) error {
	restarted, err := exists(ctx, o.Bucket, restartKey(claim))
	if err != nil {
		return err
	}

	mayBeOriginal := restarted || claim.Tentative || o.isConfirmed(claim)
	if !mayBeOriginal {
		return nil
	}
	return o.Bucket.Put(ctx, revocationKey(claim.OwnerID), nil)
}

// claimOwnerID claims the cluster ID on first use, and a random ID if the cluster is a copy. If
// several nodes do so concurrently, the metadata accepts the first claim.
func (o *Owner) claimOwnerID(ctx context.Context) error {
	if o.cluster.Wait(actors.Forever, o.claiming, ctx.Done()) != 0 {
		return ctx.Err()
	}
	defer o.claiming.Release()

	if err := o.cluster.Sync(); err != nil {
		return err
	}
	c, err := o.compare(ctx)
	if !errors.Is(err, errNeedsOwnerID) {
		return err
	}

	if isFirstClaim := c.claim.Sequence == 0; isFirstClaim {
		if err := o.CheckBucket(ctx); err != nil {
			return err
		}
	}
	if err := o.cluster.RequireSharedBucket(); err != nil {
		return err
	}
	if c.superseded {
		if err := o.revokeIfOriginal(ctx, c.claim); err != nil {
			return err
		}
	}

	former := o.cluster.Image().BucketOwnerID()
	id := former
	if c.divergence != "" {
		id = rand.Text()[:22] // the length of a cluster ID
	}

	// Create the marker before the claim is committed. Once a claim exists, compare treats a missing
	// marker as a wrong bucket.
	if err := putJSON(ctx, o.Bucket, MarkerKey(id), marker{}); err != nil {
		return err
	}
	err = o.commitClaim(ctx, c.claim, id, false)
	if id != former && o.cluster.Image().BucketOwnerID() == id {
		o.log.Warn("using a new owner ID in the object store; objects under the former ID remain until a cleanup",
			"event", "bucket.owner_changed", "owner_id", id, "former_owner_id", former, "reason", c.divergence)
	}
	return err
}

// commitClaim commits the successor of previous and writes the marker.
func (o *Owner) commitClaim(ctx context.Context, previous metadata.BucketClaim, ownerID string, tentative bool) error {
	next := metadata.BucketClaim{
		OwnerID: ownerID, Sequence: previous.Sequence + 1, Token: rand.Text(), Term: o.cluster.MetaStatus().Term,
		IntervalMS: o.interval.Milliseconds(), Tentative: tentative, Addresses: claimAddresses(o.cluster.Image()),
	}

	if err := o.commit(ctx, metadata.UpdateBucket{Claim: next, Disks: o.changedDisk()}); err != nil {
		return fmt.Errorf("record the claim to the object store in the metadata: %w", err)
	}
	return o.publish(ctx)
}

func (o *Owner) commit(ctx context.Context, u metadata.UpdateBucket) error {
	ctx, cancel := o.cluster.Timeout(ctx, commitTimeout)
	defer cancel()
	return o.cluster.Commit(ctx, metadata.Command{UpdateBucket: &u})
}

// publish writes the committed claim to the marker.
func (o *Owner) publish(ctx context.Context) error {
	state := o.cluster.Image().Bucket
	claim := state.Claim

	// Record the confirmation while the claim's term is still current.
	o.isConfirmed(claim)

	m := marker{Sequence: claim.Sequence, Token: claim.Token, IntervalMS: claim.IntervalMS}
	if state.Inheriting {
		m.Inheriting = state.FormerOwnerIDs
	}
	return putJSON(ctx, o.Bucket, MarkerKey(claim.OwnerID), m)
}
