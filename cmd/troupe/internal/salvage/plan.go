// Package salvage implements `troupe salvage`, which copies the intact contents of a corrupt data
// directory to a new directory, or exports the intact records of a topic (ADR 10).
//
// badger.DamagedStore finds the verifiable entries of each replica. This package decides whether a
// replica is copied, rewritten or left to its peers, and partition.Salvage rewrites a log.
package salvage

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/actors/monitoring/clusterhealth"
	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/raft/partition"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/wal"
)

// Options configures NewPlan.
type Options struct {
	Dir      string    // data directory, or quarantined or displaced store; never modified
	To       string    // new data directory; may be empty if Write is not called
	DryRun   bool      // check To without creating it
	Progress io.Writer // receives a line every few seconds
}

// Plan describes the salvage result. It is not safe for concurrent use.
type Plan struct {
	// Losses describes the records that the new directory lacks or may lack.
	Losses []string
	// StaleState describes the deletions and revocations that it may lack.
	StaleState []string

	to, storeDir string
	progress     *progress
	store        *badger.DamagedStore
	replicas     []*replicaPlan
	leftToPeers  []string
	image        *metadata.Image
	ownsMetadata bool // no other node has a copy of the metadata
	rewound      bool // the only copy of the metadata may lack changes
	txnStateLost bool
}

// replicaPlan holds the findings about a replica, and its treatment.
type replicaPlan struct {
	*badger.DamagedReplica
	checkpoint *storage.Checkpoint // nil if it is lost
	conf       *raftpb.ConfState   // latest Raft membership, or nil if it is unknown
	complete   bool                // the latest state, the checkpoint and all entries are readable
	maxTerm    uint64

	action action
	// rewrite is set for rewriteLog. See partition.Salvage.Rewrite.
	rewrite func(index, term uint64, put func([]byte) error) (snapshot []byte, err error)
}

// action specifies how Write handles a replica.
type action int

const (
	omit       action = iota
	copyLog           // unchanged
	rewriteLog        // as the only member of its Raft group
	quarantine        // without data, so that it never votes
)

// NewPlan reads all of a stopped node's data and determines the losses. It fails if the node's identity
// or the cluster metadata is unrecoverable. The caller must close the plan.
func NewPlan(o Options) (*Plan, error) {
	return open(o, (*Plan).build)
}

// open reads the index of a store, and returns the plan that build has completed.
func open(o Options, build func(*Plan) error) (*Plan, error) {
	p := &Plan{to: o.To, storeDir: filepath.Join(o.Dir, "store"), progress: newProgress(o.Progress)}
	name := filepath.Base(o.Dir)
	if strings.HasPrefix(name, "store.quarantined-") || strings.HasPrefix(name, "store.displaced-") {
		p.storeDir = filepath.Clean(o.Dir)
	}
	if _, err := os.Stat(p.storeDir); err != nil {
		return nil, fmt.Errorf("%s is not a node data directory: %w", o.Dir, err)
	}

	if o.To != "" {
		if err := p.checkDestination(); err != nil {
			return nil, err
		}
	}
	if o.To != "" && !o.DryRun {
		if err := p.reserveDestination(os.MkdirAll); err != nil {
			return nil, err
		}
	}

	p.progress.start("searching the data files", 0)
	var err error
	if p.store, err = wal.OpenDamaged(p.storeDir, p.progress.addBytes); err != nil {
		return nil, fmt.Errorf("read %s: %w", p.storeDir, err)
	}

	if err := build(p); err != nil {
		return nil, errors.Join(fmt.Errorf("cannot salvage %s: %w%s", o.Dir, err,
			formatSection("Corrupt files", p.store.Problems())), p.Close())
	}
	return p, nil
}

// Close releases the lock on the source directory.
func (p *Plan) Close() error { return p.store.Close() }

func (p *Plan) build() error {
	if err := p.checkReplicas(func(*replicaPlan) bool { return true }); err != nil {
		return err
	}
	if err := p.planMetadata(); err != nil {
		return err
	}

	p.progress.start("locating the losses", 0)
	return p.planPartitions()
}

// checkReplicas reads the selected replicas, and adds them to the plan in order of their IDs.
func (p *Plan) checkReplicas(isSelected func(*replicaPlan) bool) error {
	var selected []*replicaPlan
	for _, id := range slices.Sorted(maps.Keys(p.store.Replicas)) {
		if r := (&replicaPlan{DamagedReplica: p.store.Replicas[id]}); isSelected(r) {
			selected = append(selected, r)
		}
	}

	p.progress.start("checking", len(selected))
	for _, r := range selected {
		r.CorrectBits = r.isMetadata() // Decoding a command would reject a wrong correction.
		if err := r.check(); err != nil {
			return err
		}
		p.replicas = append(p.replicas, r)
		p.progress.replicas++
	}
	return nil
}

// check reads the replica's checkpoint and entries.
func (r *replicaPlan) check() (err error) {
	if r.checkpoint, err = r.Checkpoint(); err != nil {
		return err
	}

	s := r.State
	var entries uint64
	r.maxTerm = s.Term
	if r.checkpoint != nil {
		r.conf = r.checkpoint.Conf
		r.maxTerm = max(r.maxTerm, r.checkpoint.Term)
	}

	err = r.Scan(0, func(e *raftpb.Entry) error {
		entries++
		r.maxTerm = max(r.maxTerm, e.GetTerm())

		// A membership change after the checkpoint makes the checkpoint's membership obsolete.
		if r.conf != nil && e.GetType() != raftpb.EntryNormal && e.GetIndex() > r.checkpoint.Index {
			r.conf = nil
		}
		return nil
	})

	r.complete = r.checkpoint != nil && !r.EndUnknown && entries == s.Last.Index-s.Start.Index
	if r.checkpoint == nil && s.Start.Index == raft.BootstrapPosition.Index { // The log has every entry.
		r.checkpoint = &storage.Checkpoint{Position: raft.BootstrapPosition}
	}
	return err
}

// isOnlyCopy reports whether r is a voter and no other member of its Raft group can have data. The Raft
// membership covers changes that a stale image lacks.
func (p *Plan) isOnlyCopy(r *replicaPlan, part *metadata.Partition) bool {
	inRaft := make(map[storage.ReplicaID]bool)
	for _, id := range slices.Concat(r.conf.GetVoters(), r.conf.GetVotersOutgoing(), r.conf.GetLearners()) {
		inRaft[storage.ReplicaID(id)] = true
	}

	isSelf := func(m metadata.Replica) bool { return m.ID == r.State.Replica }
	for _, m := range part.Members() {
		empty := m.Pending && r.conf != nil && !inRaft[m.ID] && !r.EndUnknown
		if !isSelf(m) && !empty && !p.image.IsReplicaLost(m) {
			return false
		}
		delete(inRaft, m.ID)
	}

	return len(inRaft) == 0 && slices.ContainsFunc(part.CurrentVoters(), isSelf)
}

// planReplicated copies a replica that is provably intact. Any other must not vote (invariant 6).
func (p *Plan) planReplicated(r *replicaPlan, name string) {
	r.action = copyLog
	if !r.complete || r.Inferred {
		r.action = quarantine
		p.leftToPeers = append(p.leftToPeers, name)
	}
}

// planPartitions plans all replicas except those of the metadata.
func (p *Plan) planPartitions() error {
	unassigned := make(map[storage.ReplicaID]*replicaPlan)
	for _, r := range p.replicas {
		if !r.isMetadata() {
			unassigned[r.State.Replica] = r
		}
	}

	placed := p.image.ReplicasOnNode(p.store.Node.NodeID, p.store.Node.Incarnation)
	for _, txnState := range []bool{true, false} { // Losses in the transaction log affect other partitions.
		for _, group := range slices.Sorted(maps.Keys(placed)) {
			if a := placed[group]; (a.Partition.Topic == metadata.TransactionState) == txnState {
				if err := p.planAssigned(unassigned[a.Replica.ID], a); err != nil {
					return fmt.Errorf("%s: %w", clusterhealth.PartitionName(a.Partition), err)
				}
				delete(unassigned, a.Replica.ID)
			}
		}
	}

	for _, id := range slices.Sorted(maps.Keys(unassigned)) {
		r := unassigned[id]
		name := fmt.Sprint("replica ", id)
		isDamagedWithoutPeers := !r.complete && len(r.conf.GetVoters()) < 2
		switch {
		case id < p.image.NextReplica:
			// The metadata allocated this ID and no longer assigns it, so the replica was deleted.
		case p.ownsMetadata || isDamagedWithoutPeers:
			p.addLossf(name, "all records, because the entry of __meta that assigned it is lost")
		default:
			p.planReplicated(r, name)
		}
	}
	return nil
}

// planAssigned plans a replica that the metadata assigns to this node. r is nil if nothing of it was found.
func (p *Plan) planAssigned(r *replicaPlan, a metadata.PlacedReplica) error {
	part := a.Partition
	name := clusterhealth.PartitionName(part)
	if slices.Contains(p.store.Removed, a.Replica.ID) {
		if p.rewound {
			p.addStalef(name, "was deleted and reappears without records; delete its topic again")
		}
		return nil
	}

	if r == nil {
		// A replica that the node had not created yet has lost nothing.
		if created := p.store.MaxCreatedReplica; created != 0 && a.Replica.ID > created {
			return nil
		}
		r = &replicaPlan{DamagedReplica: &badger.DamagedReplica{State: storage.State{Replica: a.Replica.ID}}}
		p.replicas = append(p.replicas, r)
	}

	r.State.RaftGroup = part.RaftGroup
	switch {
	case !p.isOnlyCopy(r, part):
		p.planReplicated(r, name)
	case r.complete && !p.txnStateLost:
		r.action = copyLog
	default:
		losses := len(p.Losses)
		err := p.planRewrite(r, part)
		if part.Topic == metadata.TransactionState && len(p.Losses) > losses {
			p.txnStateLost = true
		}
		return err
	}
	return nil
}

// planRewrite determines the losses of a partition's only copy.
func (p *Plan) planRewrite(r *replicaPlan, part *metadata.Partition) error {
	name := clusterhealth.PartitionName(part)
	topic := p.image.Topics[part.Topic]

	log := r.damagedLog(part)
	// A coordinator with stale state could complete them with an earlier transaction's decision.
	log.DropOpen = p.txnStateLost
	s, err := partition.PlanSalvage(log)
	if errors.Is(err, storage.ErrUpgradeRequired) { // A newer build can salvage the records.
		return fmt.Errorf("%s: %w", name, err)
	}
	if r.checkpoint == nil && (topic.UsesBucket || topic.Mirror != nil) {
		err = errors.New("the checkpoint with its tiered storage or mirror state is lost")
	}

	switch {
	case errors.As(err, new(*os.PathError)):
		return err
	case err != nil:
		r.action = quarantine
		p.addLossf(name, "all records, and it stays offline until you delete its topic: %v", err)
	case r.complete && len(s.Withheld) == 0:
		r.action = copyLog
	default:
		r.action = rewriteLog
		r.rewrite = s.Rewrite
		p.describeLoss(name, topic, s.SalvageLoss)
	}
	return nil
}

// damagedLog returns the readable part of the replica's log.
func (r *replicaPlan) damagedLog(part *metadata.Partition) partition.DamagedLog {
	checkpoint := cmp.Or(r.checkpoint, &storage.Checkpoint{})
	return partition.DamagedLog{
		Snapshot: checkpoint.Machine, Applied: checkpoint.Index, Last: r.State.Last.Index,
		EndUnknown: r.mayLackLatestEntries(part),
		Scan: func(from uint64, f func(index, term uint64, data []byte) error) error {
			return r.Scan(from, func(e *raftpb.Entry) error { return f(e.GetIndex(), e.GetTerm(), raft.Payload(e)) })
		},
	}
}

// mayLackLatestEntries reports whether committed entries may follow the replica's log. Lost voters could
// have committed them without this replica.
func (r *replicaPlan) mayLackLatestEntries(part *metadata.Partition) bool {
	return r.EndUnknown || len(part.CurrentVoters()) > 1
}
