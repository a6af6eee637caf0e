package badger

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
)

// The node record lies under its key, and once more in a file beside Badger's: whose store it was
// must be known when nothing else of it can be read. The file is a value like all others (length,
// checksum, body), and is replaced as a whole when the record says something else than how far
// disks are, which it does every second.
const identityName = "NODE"

// identity is the body of the file.
type identity struct {
	storage.Node
	Format int `json:"Format"`
}

// errNewer tells that a store was written by a build that is newer than this one.
var errNewer = errors.New("it was written by a newer build, which stores something in another way: start this node with that build or a newer one")

func writeIdentity(dir string, n storage.Node, format int) error {
	body, err := json.Marshal(identity{n, format})
	if err != nil {
		return err
	}
	if err := replaceFile(filepath.Join(dir, identityName), seal(append(sealed(len(body)), body...))); err != nil {
		return fmt.Errorf("storage/badger: write %s: %w", identityName, err)
	}
	return nil
}

func readIdentity(dir string) (storage.Node, error) {
	i, err := readIdentityFile(dir)
	return i.Node, err
}

func readIdentityFile(dir string) (i identity, err error) {
	value, err := readFile(filepath.Join(dir, identityName))
	if err != nil {
		return i, err
	}
	body, err := open(value)
	if err != nil {
		return i, err
	}
	if err := json.Unmarshal(body, &i); err != nil {
		return identity{}, err
	}
	if i.Format > aheadFormat {
		return identity{}, errNewer
	}
	return i, nil
}

// lasting is what of a record the file must say.
func lasting(n storage.Node) storage.Node {
	n.Run.Reached = 0
	peers := make(map[storage.NodeID]storage.Run, len(n.Peers))
	for id, run := range n.Peers {
		run.Reached = 0
		peers[id] = run
	}
	n.Peers = peers
	if len(n.Founders) == 0 {
		n.Founders = nil
	}
	return n
}

// replaceFile makes a file's content durable, or leaves it as it was.
func replaceFile(path string, content []byte) error {
	next := path + ".new"
	f, err := os.OpenFile(next, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(content)
	if err := errors.Join(err, f.Sync(), f.Close()); err != nil {
		return err
	}
	if err := os.Rename(next, path); err != nil {
		return err
	}
	return files.Sync(filepath.Dir(path))
}

// Node implements storage.Store. A store that holds no record, or cannot read it, has the one of
// the file, if that is the one it was begun with (no run was counted in it) or the last one it had.
func (s *Store) Node() (storage.Node, error) {
	n, err := s.nodeRecord()
	missing := errors.Is(err, storage.ErrNotFound)
	if err == nil || !missing && !errors.Is(err, storage.ErrCorrupt) {
		return n, err
	}
	kept, bad := readIdentity(s.options.Dir)
	if errors.Is(bad, errMoment) {
		return n, bad // and not a new disk
	}
	if bad != nil || missing && kept.Run.Number > 0 {
		return n, err
	}
	return kept, nil
}

// keep writes the file if it does not say of a record what lasts. The caller owns the writing.
func (s *Store) keep(n storage.Node) error {
	now, format := lasting(n), s.formatNow(n)
	if reflect.DeepEqual(now, s.kept) && format == s.keptFormat {
		return nil
	}
	if err := writeIdentity(s.options.Dir, n, format); err != nil {
		return err
	}
	s.kept, s.keptFormat = now, format
	return nil
}

// keepIdentity writes the file anew, when the store is opened, if it does not say what the record
// says.
func (s *Store) keepIdentity() error {
	n, err := s.nodeRecord()
	kept, bad := readIdentityFile(s.options.Dir)
	s.ahead = bad != nil || kept.Format == aheadFormat // until SetAhead
	switch {
	case errors.Is(err, storage.ErrCorrupt) && bad == nil:
		s.mended = append(s.mended, fmt.Sprintf("the record of the node was damaged, and is taken from %s: %v", identityName, err))
		return nil // the node writes it anew
	case err != nil:
		return nil // there is none yet
	case errors.Is(bad, storage.ErrCorrupt):
		s.mended = append(s.mended, fmt.Sprintf("%s was damaged, and is written anew from what the store holds: %v", identityName, bad))
	case bad == nil:
		s.kept, s.keptFormat = lasting(kept.Node), kept.Format
	}
	return s.keep(n)
}

// Holds reports whether there is a node's store in a directory, whole or not.
func Holds(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, identityName))
	return err == nil
}
