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

// Fill has the node's disk say that it is full, or again what is true. The node finds out as it
// does of a real one, and does the same about it. It needs watermarks to look at: see Watermarks.
func (f *Faults) Fill(full bool) { f.full.Store(full) }

// noticed waits until the node has seen how full its disk is now: it looks again when it is done
// with what it saw before. It gives up after a while, or with the context.
func (f *Faults) noticed(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for before := f.looks.Load(); f.looks.Load() < before+2; {
		select {
		case <-time.After(5 * time.Millisecond):
		case <-ctx.Done():
			return
		}
	}
}

// Watermarks are the least that a disk can be full by: for a node that is to have no other reason.
var Watermarks = diskspace.Watermarks{FreeBytes: 2}

// store opens stores that say that they are full when they are to be.
func (f *Faults) store(open func(node.Config) (storage.Store, error)) func(node.Config) (storage.Store, error) {
	return func(c node.Config) (storage.Store, error) {
		s, err := open(c)
		switch s := s.(type) {
		case *wal.Store:
			return onDisk{s, f}, err
		case *memory.Store:
			return inMemory{s, f}, err
		}
		return s, err
	}
}

// onDisk and inMemory are all that the stores are which they hold.
type (
	onDisk struct {
		*wal.Store
		faults *Faults
	}
	inMemory struct {
		*memory.Store
		faults *Faults
	}
)

// DiskSpace implements storage.Store.
func (s onDisk) DiskSpace() storage.DiskSpace { return s.faults.room(s.Store.DiskSpace()) }

// DiskSpace implements storage.Store.
func (s inMemory) DiskSpace() storage.DiskSpace { return s.faults.room(s.Store.DiskSpace()) }

func (f *Faults) room(r storage.DiskSpace) storage.DiskSpace {
	f.looks.Add(1)
	if f.full.Load() {
		return storage.DiskSpace{Free: 0, Total: max(r.Total, 1)}
	}
	return r
}
