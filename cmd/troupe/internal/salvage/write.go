package salvage

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/restoremark"
)

// reportFileName is the copy of the report in the new data directory.
const reportFileName = "salvage-report.txt"

// partialName is the store's directory until it is complete. While it exists, a node does not
// start.
const partialName = "store" + badger.PartialSuffix

// checkDestination returns an error unless the new directory is unused and outside the source.
func (p *Plan) checkDestination() error {
	source, statErr := os.Stat(filepath.Dir(p.storeDir))
	dir, err := filepath.Abs(p.to)
	if err := cmp.Or(statErr, err); err != nil {
		return err
	}
	for ; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if info, err := os.Stat(dir); err == nil && os.SameFile(info, source) {
			return fmt.Errorf("%s is within the corrupt data directory: choose another directory", p.to)
		}
	}

	entries, err := os.ReadDir(p.to)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, e := range entries {
		if e.Name() != "lost+found" && e.Name() != partialName {
			return fmt.Errorf("%s is not empty: choose a new directory", p.to)
		}
	}

	partial := filepath.Join(p.to, partialName)
	if unfinished, _ := os.ReadDir(partial); len(unfinished) > 0 {
		return fmt.Errorf("another salvage has not finished: wait for it, or delete %s and try again", partial)
	}
	return err
}

// reserveDestination creates the empty partial store, so that a node cannot start in the new
// directory if the plan fails or the operator does not confirm it.
func (p *Plan) reserveDestination(mkdirAll func(string, fs.FileMode) error) error {
	partial := filepath.Join(p.to, partialName)
	_, statErr := os.Lstat(p.to)
	isNew := errors.Is(statErr, fs.ErrNotExist)

	// An earlier attempt may have left a file in place of the directory.
	if info, err := os.Lstat(partial); err == nil && info.Mode().IsRegular() {
		if err := os.Remove(partial); err != nil {
			return fmt.Errorf("create the new data directory: %w", err)
		}
	}

	err := mkdirAll(partial, 0o750)
	if err == nil {
		return nil
	}

	// Unlike a directory, an empty file needs no disk block, and it also stops a node. If that
	// fails too, leave nothing that looks like a result.
	if markErr := os.WriteFile(partial, nil, 0o600); markErr != nil && isNew {
		_ = os.Remove(p.to) // It may not have been created.
	}
	return fmt.Errorf("create the new data directory: %w; nothing was copied, so do not start a node with %s: "+
		"choose a writable disk with free space and try again", err, p.to)
}

// removeContents empties dir without removing it, because a full disk could prevent creating it
// again.
func removeContents(dir string) error {
	entries, err := os.ReadDir(dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	for _, e := range entries {
		err = errors.Join(err, os.RemoveAll(filepath.Join(dir, e.Name())))
	}
	return err
}

// Write creates and verifies the new data directory. The store appears there only when it is
// complete. After a failure, an empty partial store remains, so that a node cannot start there
// without its data.
func (p *Plan) Write(ctx context.Context) error {
	if err := p.checkDestination(); err != nil {
		return err
	}

	partial := filepath.Join(p.to, partialName)
	for _, step := range []func() error{
		func() error { return p.writeStore(ctx, partial) },
		func() error { return p.verifyStore(ctx, partial) },
		p.copyTLSStores,
		p.copyRestoreRecord,
		func() error { return writeFile(filepath.Join(p.to, reportFileName), []byte(p.Report())) },
		func() error { return os.Rename(partial, filepath.Join(p.to, "store")) },
		func() error { return files.SyncDir(p.to) },
	} {
		if err := step(); err != nil {
			return errors.Join(fmt.Errorf("write %s: %w", p.to, err), removeContents(partial))
		}
	}
	return nil
}

// copyTLSStores copies the listeners' saved key stores, which the node keeps outside its store.
func (p *Plan) copyTLSStores() error {
	paths, err := files.List(filepath.Dir(p.storeDir), "tls-*.json")
	for _, path := range paths {
		data, readErr := os.ReadFile(path)
		err = cmp.Or(err, readErr, writeFile(filepath.Join(p.to, filepath.Base(path)), data))
	}
	return err
}

// copyRestoreRecord retains the marks of a restored copy, which keep it apart from its original.
func (p *Plan) copyRestoreRecord() error {
	r, err := restoremark.Read(filepath.Dir(p.storeDir))
	if err != nil || r.Count == 0 {
		return err
	}
	return restoremark.Write(p.to, r)
}

func writeFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Sync(), f.Close())
}

func (p *Plan) writeStore(ctx context.Context, dir string) (err error) {
	// The node's storage mode is unknown, and both modes accept a store without extents. After Fatal
	// returns, all writes fail. With watermarks, a write waits if another program fills the disk.
	store, err := badger.Open(badger.Options{
		Dir: dir, DisableExtents: true, Fatal: func(error) {}, Watermarks: diskspace.Watermarks{FreeBytes: minFreeBytes},
		Logger: slog.New(slog.NewTextHandler(p.progress.out, &slog.HandlerOptions{Level: slog.LevelError})),
	})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, store.Close()) }()

	w := &storeWriter{ctx: ctx, store: store}
	p.progress.start("writing", len(p.replicas))
	for _, r := range p.replicas {
		if err := p.writeReplica(w, r); err != nil {
			return fmt.Errorf("replica %d: %w", r.State.Replica, err)
		}
		p.progress.replicas++
	}

	for _, id := range p.store.Removed { // Otherwise, replaying the metadata would recreate them.
		if err := w.add(storage.Append{State: stateWithoutLog(0, id), Remove: true}); err != nil {
			return err
		}
	}
	if err := errors.Join(w.flush(), store.SetMaxCreatedReplica(p.store.MaxCreatedReplica)); err != nil {
		return err
	}

	node := p.store.Node
	node.Scrub = storage.ScrubProgress{}
	node.Displacement = nil // Otherwise, a start would set the copy aside.
	node.Rewound = node.Rewound || p.rewound
	// Peers would take a lower version for a rollback, and retire the directory.
	return store.Commit(badger.Transaction{Version: max(p.store.Version, store.DurableVersion()+1), Node: &node})
}

// stateWithoutLog identifies a replica that is removed or quarantined. Its Raft group may be unknown, but
// the store requires one.
func stateWithoutLog(group storage.RaftGroupID, id storage.ReplicaID) storage.State {
	return storage.State{RaftGroup: cmp.Or(group, metadata.MetaRaftGroup), Replica: id}
}

func (p *Plan) writeReplica(w *storeWriter, r *replicaPlan) error {
	switch state := r.State; r.action {
	case quarantine:
		state = stateWithoutLog(state.RaftGroup, state.Replica)
		return errors.Join(w.add(storage.Append{State: state}), w.add(storage.Append{State: state, Quarantine: true}))
	case copyLog:
		state.Next = storage.LogRange{} // An interrupted snapshot transfer starts again.
		w.log = storage.Append{State: state}
		if err := r.Scan(0, w.addEntry); err != nil {
			return err
		}

		w.log.State = state // The store rejects the write if an entry has become unreadable.
		w.log.Checkpoint = r.checkpoint
		return w.addLog()
	case rewriteLog:
		return p.rewriteReplica(w, r)
	}
	return nil
}

// rewriteReplica writes a log that shares no index and term with the old log. Its term is also a new
// leader epoch, from which clients detect that offsets are reused (KIP-320).
func (p *Plan) rewriteReplica(w *storeWriter, r *replicaPlan) error {
	group := r.State.RaftGroup
	last := storage.Position{
		Index: max(r.State.Last.Index, p.image.RaftGroup(group).ReportedIndex, p.image.Index) + 1,
		Term:  r.maxTerm + storage.RecoveryTermGap,
	}
	w.log = storage.Append{
		State: storage.State{RaftGroup: group, Replica: r.State.Replica, Term: last.Term, Start: last, Last: last},
	}

	snapshot, err := r.rewrite(last.Index, last.Term, func(data []byte) error {
		last.Index++
		return w.addEntry(&raftpb.Entry{Index: new(last.Index), Term: new(last.Term), Data: data})
	})
	if err != nil {
		return err
	}

	w.log.State.Commit = last.Index
	w.log.Checkpoint = &storage.Checkpoint{
		Position: last, Conf: &raftpb.ConfState{Voters: []uint64{uint64(r.State.Replica)}}, Machine: snapshot,
	}
	return w.addLog()
}

// verifyStore reads all data of the new store.
func (p *Plan) verifyStore(ctx context.Context, dir string) error {
	store, err := badger.Inspect(dir, nil)
	if err != nil {
		return err
	}

	p.progress.start("verifying", 0)
	suspect := store.SuspectReplicas()
	var corrupt error
	err = storage.Verify(ctx, store, func(v storage.VerifyProgress) {
		p.progress.replicas = v.Replicas
		p.progress.total = v.Total
		p.progress.addBytes(int(v.Bytes - p.progress.bytes))

		// The new store contains the replicas that the plan quarantined, so their errors are
		// expected.
		if r := v.Report; r != nil && !r.IsIntact() && !errors.Is(suspect[r.Replica], storage.ErrQuarantined) {
			corrupt = fmt.Errorf("the copy of replica %d is corrupt: %s", r.Replica, strings.Join(r.Corruptions, "; "))
		}
	})
	return errors.Join(err, corrupt, store.Close())
}

const (
	writeBytes         = 16 << 20 // target transaction size
	entryOverheadBytes = 128      // memory per entry, without its data
	// minFreeBytes covers a transaction with the largest entry. The store would wait on a full disk.
	minFreeBytes = 256 << 20
)

// storeWriter combines entries and appends into large transactions.
type storeWriter struct {
	ctx     context.Context
	store   *badger.Store
	log     storage.Append // the current replica's entries that are not in appends
	appends []storage.Append
	cost    storage.Cost // of appends
	bytes   int          // in log and appends
}

// addEntry extends the current log.
func (w *storeWriter) addEntry(e *raftpb.Entry) error {
	w.log.Entries = append(w.log.Entries, e)
	w.log.State.Last = storage.Position{Index: e.GetIndex(), Term: e.GetTerm()}
	w.bytes += entryOverheadBytes + len(e.Data)
	if w.bytes < writeBytes {
		return nil
	}
	return errors.Join(w.addLog(), w.flush())
}

// addLog queues the current log's state and new entries.
func (w *storeWriter) addLog() error {
	a := w.log
	w.log.Entries = nil
	return w.add(a)
}

func (w *storeWriter) add(a storage.Append) error {
	if !w.cost.Plus(a.Cost()).Fits() {
		if err := w.flush(); err != nil {
			return err
		}
	}

	w.appends = append(w.appends, a)
	w.cost = w.cost.Plus(a.Cost())
	return nil
}

func (w *storeWriter) flush() error {
	if space := w.store.DiskSpace(); space.Total > 0 && space.Free < minFreeBytes {
		return fmt.Errorf("only %d MiB are free: choose a larger file system", space.Free>>20)
	}

	err := cmp.Or(w.ctx.Err(), w.store.Write(w.appends))
	w.appends = nil
	w.cost = storage.Cost{}
	w.bytes = 0
	return err
}
