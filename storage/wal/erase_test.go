package wal

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

const secret = "SECRET"

// erasureFixture applies each write to a store and to a model.
type erasureFixture struct {
	*Store
	t       *testing.T
	options badger.Options
	model   *memory.Store
}

func newErasureFixture(t *testing.T, o badger.Options) *erasureFixture {
	f := &erasureFixture{t: t, options: o, model: memory.New()}
	f.open()
	t.Cleanup(func() { f.check(f.Close()) })
	return f
}

func (f *erasureFixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *erasureFixture) open() {
	s, err := Open(f.options)
	f.check(err)
	f.Store = s
}

func (f *erasureFixture) apply(a storage.Append) {
	a.Checkpoint = &storage.Checkpoint{Position: a.State.Last, Conf: &raftpb.ConfState{}}
	f.check(errors.Join(f.Write([]storage.Append{a}), f.model.Write([]storage.Append{a})))
}

// add appends one entry of size bytes per text.
func (f *erasureFixture) add(state *storage.State, size int, texts ...string) {
	var entries []*raftpb.Entry
	for _, text := range texts {
		state.Last.Index++
		entries = append(entries, lastEntry(*state, size))
		copy(entries[len(entries)-1].Data, text)
	}
	f.apply(storage.Append{State: *state, Entries: entries})
}

// findSecret returns an error that names the files with deleted data. It reads their first 16 MiB.
func (f *erasureFixture) findSecret() (found error) {
	b := make([]byte, 16<<20)
	f.check(filepath.WalkDir(f.options.Dir, func(path string, _ fs.DirEntry, _ error) error {
		if file, err := os.Open(path); err == nil {
			defer file.Close()
			if n, _ := file.ReadAt(b, 0); bytes.Contains(b[:n], []byte(secret)) {
				found = errors.Join(found, fmt.Errorf("%s contains deleted data", filepath.Base(path)))
			}
		}
		return nil
	}))
	return found
}

// deleteSecrets writes and deletes secrets in every way, next to retained entries.
func (f *erasureFixture) deleteSecrets() {
	for i, size := range []int{10, 3000, 70_000, bypassBytes} {
		id := storage.ReplicaID(2*i + 1)
		kept := storage.State{RaftGroup: 1, Replica: id}
		removed := storage.State{RaftGroup: 1, Replica: id + 1}

		f.add(&kept, size, secret)
		f.add(&removed, size, secret)
		f.add(&kept, size, secret, "kept")
		f.flush()
		f.add(&kept, size, "kept", secret)
		f.add(&removed, size, secret)

		f.apply(storage.Append{State: removed, Remove: true})
		kept.Start.Index, kept.Last.Index = 2, 4
		f.add(&kept, size, "replaced")
	}

	trimmed := storage.State{RaftGroup: 1, Replica: 99}
	f.apply(storage.Append{State: trimmed})
	f.add(&trimmed, bypassBytes, secret) // never indexed, if it is staged
	trimmed.Start = trimmed.Last
	f.apply(storage.Append{State: trimmed})
}

func TestEraseRemovesOnlyDeletedEntries(t *testing.T) {
	for _, disableExtents := range []bool{false, true} {
		o := testOptions(t, t.TempDir())
		o.DisableExtents = disableExtents
		f := newErasureFixture(t, o)
		f.deleteSecrets()
		if f.findSecret() == nil {
			t.Fatal("test setup: no file contains deleted data")
		}

		f.check(f.Erase(t.Context()))
		f.check(errors.Join(f.findSecret(), compareStores(f.Store, f.model), f.Close()))

		f.open()
		f.check(compareStores(f.Store, f.model))
	}
}

func TestOverdueErasureRunsAfterRestart(t *testing.T) {
	f := newErasureFixture(t, testOptions(t, t.TempDir()))
	f.check(f.base.Erase(t.Context(), time.Now().Add(-13*time.Hour), f.commitBuffered))
	f.deleteSecrets()
	f.check(f.Close())

	f.options.ErasureDeadline = 24 * time.Hour
	f.open()
	polltest.Eventually(t, "the data is erased", func(context.Context) error { return f.findSecret() })
}
