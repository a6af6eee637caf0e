package salvage

import (
	"errors"
	"fmt"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const metadataName = "__meta"

var errMetadataLost = errors.New("the checkpoint or the first entries of the cluster metadata (" + metadataName +
	") are lost, so topics and access rules are unknown; restore a backup")

func (r *replicaPlan) isMetadata() bool {
	return r.State.RaftGroup == metadata.MetaRaftGroup || r.State.Replica < metadata.FirstReplica
}

// planMetadata loads the image from the newest metadata replica, and plans that replica.
func (p *Plan) planMetadata() error {
	for _, r := range slices.Backward(p.replicas) {
		if r.isMetadata() && r.checkpoint != nil {
			return p.planMetadataReplica(r)
		}
	}
	return errMetadataLost
}

func (p *Plan) planMetadataReplica(r *replicaPlan) error {
	machine, applied, err := replayMetadata(r)
	if err != nil {
		return fmt.Errorf("replay %s: %w", metadataName, err)
	}

	p.image = machine.Image()
	if p.image.Meta == nil {
		return errMetadataLost
	}

	r.State.RaftGroup = metadata.MetaRaftGroup
	p.ownsMetadata = p.isOnlyCopy(r, p.image.Meta)
	switch {
	case !p.ownsMetadata:
		p.planReplicated(r, metadataName)
	case r.complete:
		r.action = copyLog
	default:
		r.action = rewriteLog
		r.rewrite = func(index, term uint64, _ func([]byte) error) ([]byte, error) {
			_, err := machine.Apply(index, term, nil)
			return machine.Snapshot(), err
		}
		p.rewound = applied < r.State.Last.Index || r.mayLackLatestEntries(p.image.Meta)
	}

	if p.rewound {
		p.addLossf(metadataName, "any changes after entry %d (%d later entries are known)",
			applied, max(r.State.Last.Index, applied)-applied)
		p.addStalef(metadataName, "topics, settings, ACLs, users and tokens are as of entry %d; "+
			"review them before clients connect", applied)
	}
	return nil
}

// replayMetadata applies the committed entries up to the first missing entry, and returns the last index.
// Skipping a command would shift the IDs that later commands allocate, and assign logs to other topics.
func replayMetadata(r *replicaPlan) (*metadata.Machine, uint64, error) {
	machine := metadata.NewMachine()
	if err := machine.Restore(r.checkpoint.Machine); err != nil {
		return nil, 0, err
	}

	applied := r.checkpoint.Index
	err := r.Scan(applied+1, func(e *raftpb.Entry) error {
		meta := machine.Image().Meta

		// A single voter is its own majority, so the entries that it stored count as committed.
		committed := e.GetIndex() <= r.State.Commit || meta == nil || len(meta.CurrentVoters()) == 1
		if e.GetIndex() != applied+1 || !committed {
			return nil
		}

		applied++
		_, err := machine.Apply(applied, e.GetTerm(), raft.Payload(e))
		return err
	})
	return machine, applied, err
}
