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
	"github.com/troupe-mq/troupe/actors/component/nodectx"
	"github.com/troupe-mq/troupe/actors/transport"
	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/diskspace"
	"github.com/troupe-mq/troupe/storage/memory"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// failingTransport records each reported level and then fails the RPC.
type failingTransport struct {
	transport.Transport
	sent chan diskspace.Level
}

func (*failingTransport) Up(metadata.NodeID) bool { return true }

func (t *failingTransport) Call(_ context.Context, _ metadata.NodeID, _ string, body []byte) ([]byte, error) {
	t.sent <- diskspace.Level(body[0])
	return nil, errors.New("injected failure")
}

// Until its peers learn that its disk has recovered, a node receives no entries or leaderships.
func TestSpaceMonitorResendsOKLevel(t *testing.T) {
	const mark = 1 << 20
	tr := &failingTransport{sent: make(chan diskspace.Level, 1)}
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Transport: tr,
		Log:       slog.New(slog.DiscardHandler),
		Peers:     map[metadata.NodeID]transport.Address{2: {}},
	})
	disk := memory.New()
	disk.SetCapacity(mark / 4)
	s := NewSpaceMonitor(nodeCtx, SpaceOptions{
		Store:  disk,
		Disk:   DiskConfig{Watermarks: diskspace.Watermarks{FreeBytes: mark}},
		Writer: fixedBacklog(0),
	})
	now := time.Unix(1000, 0)
	for _, want := range []diskspace.Level{diskspace.Full, diskspace.OK, diskspace.OK} {
		s.checkAndBroadcast(now)
		select {
		case level := <-tr.sent:
			if level != want {
				t.Errorf("sent level %v, want %v", level, want)
			}
		case <-time.After(polltest.HangTimeout):
			t.Errorf("timed out waiting for a report of level %v", want)
		}
		disk.SetCapacity(4 * mark)
		now = now.Add(spaceResendInterval)
	}
	nodeCtx.Stop()
	nodeCtx.WaitForTasks()
}

// Each level, including the initial level, is logged once, with the free space needed to resume
// writes. That amount exceeds the watermark.
func TestSpaceMonitorLogsLevelChanges(t *testing.T) {
	const mark = 1 << 20
	var log strings.Builder
	nodeCtx := nodectx.New(nodectx.Options{
		ID:        1,
		Runtime:   actors.Goroutines{},
		Transport: &failingTransport{},
		Log:       slog.New(slog.NewTextHandler(&log, nil)),
	})
	defer nodeCtx.WaitForTasks()
	defer nodeCtx.Stop()
	disk := memory.New()
	disk.SetCapacity(mark * 3 / 4)
	s := NewSpaceMonitor(nodeCtx, SpaceOptions{
		Store:  disk,
		Disk:   DiskConfig{Watermarks: diskspace.Watermarks{FreeBytes: mark}},
		Writer: fixedBacklog(0),
	})
	const needed = mark + mark/4
	now := time.Unix(1000, 0)
	for _, step := range []struct {
		free  int64
		lines int
		want  string
	}{
		{mark * 3 / 4, 1, "nearly full"}, {needed - 1, 1, fmt.Sprint("needed=", needed)},
		{needed, 2, "disk space recovered"}, {needed, 2, ""},
	} {
		disk.SetCapacity(step.free)
		now = now.Add(spaceResendInterval)
		s.checkAndBroadcast(now)
		if got := log.String(); strings.Count(got, "\n") != step.lines || !strings.Contains(got, step.want) {
			t.Errorf("with %d bytes free, want %d lines and %q:\n%s", step.free, step.lines, step.want, got)
		}
	}
}

func TestCheckRestoreSpaceFailsBeforeDiskIsLow(t *testing.T) {
	const mib = 1 << 20
	nodeCtx := nodectx.New(nodectx.Options{ID: 1, Runtime: actors.Goroutines{}, Transport: &failingTransport{}})
	defer nodeCtx.Stop()
	for _, tc := range []struct {
		reserve, capacity, unwritten int64
		wantErr                      bool
	}{
		{reserve: 1000 * mib}, // unknown capacity
		{capacity: mib},       // no reserve
		{reserve: 1000 * mib, capacity: 1600 * mib},
		{reserve: 1000 * mib, capacity: 1600 * mib, unwritten: 200 * mib, wantErr: true},
		{reserve: 1000 * mib, capacity: 1400 * mib, wantErr: true},
		{reserve: 32 * mib, capacity: 150 * mib, wantErr: true}, // too little for the segments in flight
		{reserve: 32 * mib, capacity: 170 * mib},
	} {
		disk := memory.New()
		disk.SetCapacity(tc.capacity)
		s := NewSpaceMonitor(nodeCtx, SpaceOptions{
			Store:  disk,
			Disk:   DiskConfig{Watermarks: diskspace.Watermarks{FreeBytes: tc.reserve}},
			Writer: fixedBacklog(tc.unwritten),
		})
		if err := s.CheckRestoreSpace(); (err != nil) != tc.wantErr || !s.HasSpace() {
			t.Errorf("%+v: got error %v at level %v", tc, err, s.LocalLevel())
		}
		s.checkAndBroadcast(time.Unix(1000, 0))
		s.handleSpaceReport(2, spaceReport{noImports: tc.wantErr})
		if s.HasImportSpace(1) == tc.wantErr || s.HasImportSpace(2) == tc.wantErr {
			t.Errorf("%+v: mirrors do not stop at the same margin", tc)
		}
	}
}

type fixedBacklog int64

func (b fixedBacklog) UnwrittenBytes() int64 { return int64(b) }
