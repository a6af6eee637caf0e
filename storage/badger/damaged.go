package badger

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"path/filepath"
	"slices"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/badger/internal/carve"
)

// DamagedStore provides the verifiable contents of a store that may be too corrupt to open. It parses
// the files without Badger, never modifies them, and holds the index in memory. It is not safe for
// concurrent use.
//
// Badger's own recovery would lose data that is still intact: it truncates a log at the first
// invalid entry, and cannot use a table with a corrupt block. DamagedStore instead collects every
// table block, memtable log entry and WAL record that passes its checksum, and uses the latest
// version of each key.
//
// A lost key looks like a key that was never written, so the store also tracks what may be missing.
// A corrupt table block leaves a range of keys in doubt (lostKeys), and a gap in the versions
// leaves all earlier transactions in doubt (lostUpTo). In either case it searches the data files,
// which works because each pack contains its own key. See ADR 10.
type DamagedStore struct {
	Node              storage.Node
	Version           uint64 // highest transaction that the store is known to have reached
	MaxCreatedReplica storage.ReplicaID
	Replicas          map[storage.ReplicaID]*DamagedReplica // excludes removed replicas
	Removed           []storage.ReplicaID                   // sorted

	options  DamagedOptions
	unlock   func() error
	problems map[string]string // by file
	index    map[string]indexItem
	lostKeys []carve.KeyRange // ranges in which the tables may lack keys
	lostUpTo uint64           // latest transaction that may be missing, or 0
}

// DamagedOptions configures OpenDamaged.
type DamagedOptions struct {
	Dir string
	WAL WAL
	// WALRecords returns the intact WAL records in order, including flushed records.
	WALRecords func() ([]WALRecord, error)
	// OnRead is called with the size of each read from the value log and the extent files.
	OnRead func(bytes int)
}

// WALRecord is a write that was found in the WAL.
type WALRecord struct {
	Version uint64
	Appends []storage.Append
	Staged  [][]StagedPack // of each append
}

// OpenDamaged reads the index of a store. If the index is incomplete, it also searches all data files.
// It fails if the store is in use, has another format or has no intact node record, or if a read fails
// for a reason other than corruption. The caller must close the store.
func OpenDamaged(o DamagedOptions) (*DamagedStore, error) {
	if err := cmp.Or(files.CheckPlatform(), CheckFormat(o.Dir)); err != nil {
		return nil, err
	}

	unlock, err := files.Lock(o.Dir, true)
	if err != nil {
		return nil, err
	}

	d := &DamagedStore{
		Replicas: make(map[storage.ReplicaID]*DamagedReplica),
		options:  o,
		unlock:   unlock,
		problems: make(map[string]string),
		index:    make(map[string]indexItem),
	}
	if err := d.load(); err != nil {
		return nil, errors.Join(err, unlock())
	}
	return d, nil
}

// Close releases the directory lock.
func (d *DamagedStore) Close() error { return d.unlock() }

// Problems describes the first corruption that was found in each file so far.
func (d *DamagedStore) Problems() (all []string) {
	for _, file := range slices.Sorted(maps.Keys(d.problems)) {
		all = append(all, file+": "+d.problems[file])
	}
	return all
}

func (d *DamagedStore) addProblemf(path, format string, args ...any) {
	if file := filepath.Base(path); d.problems[file] == "" {
		d.problems[file] = fmt.Sprintf(format, args...)
	}
}

func (d *DamagedStore) load() error {
	if err := errors.Join(d.readTables(), d.readMemtableLogs()); err != nil {
		return err
	}

	records, err := d.options.WALRecords()
	if err != nil {
		return err
	}

	if err := errors.Join(d.checkVersions(records), d.readNode(), d.loadReplicas()); err != nil {
		return err
	}
	if err := d.loadLostList(); err != nil {
		return err
	}

	for _, record := range records {
		for i := range record.Appends {
			a := &record.Appends[i]
			d.replica(a.State.Replica).replay(record.Version, a, record.Staged[i])
		}
	}

	// Apply the removals last. The WAL can still contain earlier appends of a removed replica,
	// which the loop above has added again.
	for _, r := range d.Removed {
		delete(d.Replicas, r)
	}

	if err := d.checkSkipped(); err != nil {
		return err
	}

	indexIncomplete := len(d.lostKeys) > 0 || d.lostUpTo > 0
	replicas := slices.Collect(maps.Values(d.Replicas))
	if indexIncomplete || slices.ContainsFunc(replicas, (*DamagedReplica).hasLostWrites) {
		if err := d.searchDataFiles(); err != nil {
			return err
		}
	}

	for _, r := range d.Replicas {
		r.finish()
	}
	return nil
}

// checkVersions finds the transactions that are in neither the index nor the WAL.
func (d *DamagedStore) checkVersions(records []WALRecord) error {
	if recovered, _, err := d.options.WAL.Scan(d.Version); err == nil {
		d.Version = recovered
	}
	for _, r := range records {
		d.advanceVersion(r.Version-1, r.Version)
	}

	data, err := ReadDamagedFile(filepath.Join(d.options.Dir, floorName))
	if err != nil {
		return err
	}

	floor, err := readFloor(bytes.NewReader(data))
	d.advanceVersion(floor.number, floor.number)
	d.MaxCreatedReplica = floor.maxCreatedReplica
	if !floor.known {
		d.addProblemf(floorName, "missing or corrupt, so the loss of recent writes is undetectable")
		d.lostUpTo = math.MaxUint64
	}
	return err
}

// checkSkipped finds the replicas whose skipped writes are missing from the retained WAL segments.
// The index has passed their versions, so checkVersions sees no gap.
func (d *DamagedStore) checkSkipped() error {
	skipped, err := d.options.WAL.Skipped()
	for id, writes := range skipped {
		if r := d.Replicas[id]; r != nil && r.recordVersion < writes.Version && r.walAppends < writes.Appends {
			d.addProblemf("retained WAL segments", "writes of quarantined replicas are missing or unreadable")
			r.skippedLostUpTo = writes.Version
		}
	}
	return err
}

// advanceVersion records a transaction and its predecessor, which is lost unless it was recorded before.
func (d *DamagedStore) advanceVersion(previous, version uint64) {
	if previous > d.Version {
		d.addProblemf("WAL or index", "transactions %d to %d are missing", d.Version+1, previous)
		d.lostUpTo = max(d.lostUpTo, previous)
	}
	d.Version = max(d.Version, version)
}

func (d *DamagedStore) readNode() (err error) {
	if d.Node, err = readIdentity(d.options.Dir); err == nil {
		return nil
	}

	d.addProblemf(identityName, "%v", err)
	value, indexErr := d.readSealed(nodeKey)
	if value == nil {
		return errors.Join(fmt.Errorf("neither %s nor the index has the node record: %w", identityName, err), indexErr)
	}
	return json.Unmarshal(value[sealBytes:], &d.Node)
}

// replica returns a replica, which it adds if necessary.
func (d *DamagedStore) replica(id storage.ReplicaID) *DamagedReplica {
	if d.Replicas[id] == nil {
		d.Replicas[id] = &DamagedReplica{store: d, State: storage.State{Replica: id}}
	}
	return d.Replicas[id]
}

// loadReplicas decodes the tombstones, replica records and pack locations in the index.
func (d *DamagedStore) loadReplicas() error {
	for name, item := range d.index {
		switch key := []byte(name); {
		case item.deleted:
			// The key no longer exists, so there is nothing to load.
		case key[0] == 'X':
			d.Removed = append(d.Removed, parseReplica(key))
		case key[0] == 'L':
			r := d.replica(parseReplica(key))
			r.packs = append(r.packs, foundPack{packRef: item.locatePack(key), indexed: true})
		case key[0] == 'H':
			value, err := d.readSealed(key)
			if err != nil {
				return err
			}
			d.replica(parseReplica(key)).setRecord(value, item)
		}
	}

	slices.Sort(d.Removed)
	return nil
}

// loadLostList marks the replicas for which an earlier startup detected lost writes.
func (d *DamagedStore) loadLostList() error {
	value, err := d.readSealed(lostKey)

	// If the list is unreadable, any replica could be on it.
	if _, exists := d.index[string(lostKey)]; exists && value == nil {
		d.lostUpTo = math.MaxUint64
	}

	for at := sealBytes; at+8 <= len(value); at += 8 {
		d.replica(storage.ReplicaID(binary.BigEndian.Uint64(value[at:]))).record.Suspect = true
	}
	return err
}

// mayLackKey reports whether a corrupt part of a table can contain key.
func (d *DamagedStore) mayLackKey(key []byte) bool {
	return slices.ContainsFunc(d.lostKeys, func(r carve.KeyRange) bool {
		return r.First <= string(key) && string(key) <= r.Last
	})
}
