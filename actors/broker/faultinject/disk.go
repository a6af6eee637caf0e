package faultinject

import (
	"context"
	"time"

	"github.com/troupe-mq/troupe/actors/node"
	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/wal"
)

// SetDiskFull sets whether the store reports zero free space. The node reacts as it does to a real
// full disk, provided that it has watermarks configured; see Watermarks.
func (f *Faults) SetDiskFull(full bool) { f.diskFull.Store(full) }

// waitForDiskCheck waits for two disk space checks; the second implies that the node has processed
// the first. It returns early after five seconds or when ctx is done.
func (f *Faults) waitForDiskCheck(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()

	for before := f.diskChecks.Load(); f.diskChecks.Load() < before+2; {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return
		}
	}
}

// Watermarks are minimal free-space thresholds, so that in practice only SetDiskFull triggers them.
var Watermarks = diskspace.Watermarks{FreeBytes: 2}

// wrapStore returns a store factory that applies the disk faults.
func (f *Faults) wrapStore(open func(node.Config) (storage.Store, error)) func(node.Config) (storage.Store, error) {
	return func(c node.Config) (storage.Store, error) {
		s, err := open(c)
		switch s := s.(type) {
		case *wal.Store:
			return faultyDiskStore{Store: s, faults: f}, err
		case *memory.Store:
			return faultyMemoryStore{Store: s, faults: f}, err
		}
		return s, err
	}
}

// These wrappers embed the concrete stores to preserve their optional interfaces.
type (
	faultyDiskStore struct {
		*wal.Store
		faults *Faults
	}
	faultyMemoryStore struct {
		*memory.Store
		faults *Faults
	}
)

// DiskSpace implements storage.Store.
func (s faultyDiskStore) DiskSpace() storage.DiskSpace {
	return s.faults.reportedDiskSpace(s.Store.DiskSpace())
}

// DiskSpace implements storage.Store.
func (s faultyMemoryStore) DiskSpace() storage.DiskSpace {
	return s.faults.reportedDiskSpace(s.Store.DiskSpace())
}

func (f *Faults) reportedDiskSpace(r storage.DiskSpace) storage.DiskSpace {
	f.diskChecks.Add(1)
	if f.diskFull.Load() {
		return storage.DiskSpace{Free: 0, Total: max(r.Total, 1)}
	}
	return r
}

// Usage implements storage.Store.
func (s faultyDiskStore) Usage() storage.Usage { return s.faults.reportedUsage(s.Store.Usage()) }

// Usage implements storage.Store.
func (s faultyMemoryStore) Usage() storage.Usage { return s.faults.reportedUsage(s.Store.Usage()) }

func (f *Faults) reportedUsage(u storage.Usage) storage.Usage {
	if f.diskFull.Load() {
		u.Free = 0
	}
	return u
}
