package logmgr

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors"
	"github.com/troupe-mq/troupe/actors/node/internal/nodectx"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
)

// deaf are links to a node that hears nothing of what it is told.
type deaf struct {
	transport.Links
	asked chan diskspace.Level
}

func (*deaf) Up(metadata.NodeID) bool { return true }

func (d *deaf) Call(_ context.Context, _ metadata.NodeID, _ string, body []byte) ([]byte, error) {
	d.asked <- diskspace.Level(body[0])
	return nil, errors.New("it was paused for a moment")
}

// A node whose disk has space again is sent no entries, or leads nothing, for as long as the others
// have not heard of it.
func TestASpaciousDiskIsToldOfAgain(t *testing.T) {
	const mark = 1 << 20
	links := &deaf{asked: make(chan diskspace.Level, 1)}
	here := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: links, Log: slog.New(slog.DiscardHandler), Peers: map[metadata.NodeID]transport.Address{2: {}}})
	disk := memory.New()
	disk.Limit(mark / 4)
	s := NewSpace(here, SpaceOptions{Store: disk, Disk: Disk{Watermarks: diskspace.Watermarks{FreeBytes: mark}}, Unwritten: func() int64 { return 0 }})
	now := time.Unix(1000, 0)
	for _, want := range []diskspace.Level{diskspace.Full, diskspace.Ample, diskspace.Ample} {
		s.watch(now)
		select {
		case level := <-links.asked:
			if level != want {
				t.Errorf("the peer is told %v, want %v", level, want)
			}
		case <-time.After(10 * time.Second):
			t.Errorf("the peer is not told that the disk is %v", want)
		}
		disk.Limit(4 * mark)
		now = now.Add(spaceAgain)
	}
	here.Stop()
	here.WaitForTasks()
}

// Each level is in the log once, also the one that a node starts with, and with how much has to be
// free for writes to be taken: that is more than the mark.
func TestTheLogSaysWhyWritesAreRefused(t *testing.T) {
	const mark = 1 << 20
	var log strings.Builder
	here := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: &deaf{}, Log: slog.New(slog.NewTextHandler(&log, nil))})
	defer here.WaitForTasks()
	defer here.Stop()
	disk := memory.New()
	disk.Limit(mark * 3 / 4)
	s := NewSpace(here, SpaceOptions{Store: disk, Disk: Disk{Watermarks: diskspace.Watermarks{FreeBytes: mark}}, Unwritten: func() int64 { return 0 }})
	const needed = mark + mark/4
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		free  int64
		lines int
		says  string
	}{{mark * 3 / 4, 1, "nearly full"}, {needed - 1, 1, fmt.Sprint("needed=", needed)}, {needed, 2, "has space again"}, {needed, 2, ""}} {
		disk.Limit(step.free)
		now = now.Add(spaceAgain)
		s.watch(now)
		if got := log.String(); strings.Count(got, "\n") != step.lines || !strings.Contains(got, step.says) {
			t.Errorf("with %d bytes free, want %d lines and %q:\n%s", step.free, step.lines, step.says, got)
		}
	}
}
