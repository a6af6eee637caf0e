package badger

import (
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"reflect"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/dirsync"
)

// identityName is the file that holds a copy of the node record, so that an unreadable store can
// still be identified. It contains one sealed value. It is replaced atomically when the record
// changes, except for the durable versions, which change every second.
const identityName = "NODE"

// identity is the JSON body of the NODE file.
type identity struct {
	storage.Node
	Format int `json:"Format"` // see storeFormat
	// WALActive is set while the WAL may hold unflushed writes. A clean close clears it.
	WALActive bool `json:"WALActive"`
}

func writeIdentity(dir string, n storage.Node, walActive bool) error {
	n.Histories = nil // See withoutVersions. An outdated history would look like a rollback.
	body, err := json.Marshal(identity{Node: n, Format: storeFormat, WALActive: walActive})
	if err != nil {
		return err
	}

	value := sealValue(append(newValueBuffer(len(body)), body...))
	if err := replaceFile(filepath.Join(dir, identityName), value); err != nil {
		return fmt.Errorf("storage/badger: write %s: %w", identityName, err)
	}
	return nil
}

func readIdentity(dir string) (storage.Node, error) {
	i, err := readIdentityFile(dir)
	return i.Node, err
}

func readIdentityFile(dir string) (i identity, err error) {
	body, err := readIdentityBody(dir)
	if err != nil {
		return i, err
	}
	if err := json.Unmarshal(body, &i); err != nil {
		return identity{}, err
	}
	return i, nil
}

func readIdentityBody(dir string) ([]byte, error) {
	value, err := readFile(filepath.Join(dir, identityName))
	if err != nil {
		return nil, err
	}
	return unsealValue(value)
}

// withoutVersions returns n normalized for comparison, without the fields that change often:
// durable versions, histories and scrub progress.
func withoutVersions(n storage.Node) storage.Node {
	n.Run.DurableVersion = 0
	n.Histories = nil
	n.Scrub = storage.ScrubProgress{}

	peers := make(map[storage.NodeID]storage.Run, len(n.Peers))
	for id, run := range n.Peers {
		run.DurableVersion = 0
		peers[id] = run
	}
	n.Peers = peers

	if len(n.BootstrapMembers) == 0 {
		n.BootstrapMembers = nil
	}
	return n
}

func replaceFile(path string, content []byte) error { return dirsync.ReplaceFile(path, content) }

// Node implements storage.Store. It falls back to the NODE file if the stored record is corrupt, or
// if the record is missing and the file holds an initial record with no runs.
func (s *Store) Node() (storage.Node, error) {
	n, err := s.nodeRecord()
	missing := errors.Is(err, storage.ErrNotFound)
	corrupt := errors.Is(err, storage.ErrCorrupt)
	if !missing && !corrupt {
		return n, err
	}

	stored, fileErr := readIdentity(s.options.Dir)
	if errors.Is(fileErr, errTransient) {
		return n, fileErr // do not mistake a transient error for a new disk
	}

	// Quarantine gives a new store only a NODE file, so its initial record is not in Badger yet.
	if fileErr != nil || (missing && stored.Run.Number > 0) {
		return n, err
	}
	return stored, nil
}

// updateIdentityFile rewrites the NODE file if the WAL state or n has changed, ignoring durable
// versions. The caller must have exclusive write access.
func (s *Store) updateIdentityFile(n storage.Node) error {
	node := withoutVersions(n)
	walActive := s.walActive && s.options.WAL != nil && !s.closed
	if reflect.DeepEqual(node, s.identityNode) && walActive == s.identityWALActive {
		return nil
	}

	err := s.space.guard.Retry(0, func() error { return writeIdentity(s.options.Dir, n, walActive) })
	if err != nil {
		return err
	}
	s.identityNode = node
	s.identityWALActive = walActive
	return nil
}

// repairIdentityFile reconciles the NODE file with the stored node record on open.
func (s *Store) repairIdentityFile() error {
	n, err := s.nodeRecord()
	stored, fileErr := readIdentityFile(s.options.Dir)
	s.walActive = fileErr != nil || stored.WALActive // until SetWALActive

	switch {
	case errors.Is(err, storage.ErrCorrupt) && fileErr == nil:
		s.repairs = append(s.repairs,
			fmt.Sprintf("node record was corrupt and was recovered from %s: %v", identityName, err))
		return nil // the node will rewrite the record
	case err != nil:
		return nil // no record yet
	case errors.Is(fileErr, storage.ErrCorrupt):
		s.repairs = append(s.repairs,
			fmt.Sprintf("%s was corrupt and was rewritten from the stored node record: %v", identityName, fileErr))
	case fileErr == nil:
		s.identityNode = withoutVersions(stored.Node)
		s.identityWALActive = stored.WALActive
	}
	return s.updateIdentityFile(n)
}

// HasClusterState reports whether the store in dir belongs to a node that has bootstrapped or
// joined a cluster. It does not open the store, and returns false if the node's identity is
// unreadable.
func HasClusterState(dir string) bool {
	n, err := readIdentity(dir)
	if err != nil {
		return false
	}

	// A retired disk has no bootstrap members until it is readmitted, but it never forms a cluster.
	return n.BootstrapMembers != nil || n.RetiredIncarnation != 0
}
