package main

import (
	"os"
	"path/filepath"
	"runtime"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/broker"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/config"
)

// A setting of 0 disables a mechanism, whereas a zero field of broker.Disk selects the default.
func TestDiskSettingsOfZeroAreDisabled(t *testing.T) {
	c, err := config.Load(config.Sources{Catalog: catalog, Set: []string{
		"disk.free.min.bytes=0", "disk.free.min.percent=0", "disk.ballast.bytes=0", "disk.scrub.interval=0s",
		"disk.scrub.bytes.per.second=0",
	}})
	if err != nil {
		t.Fatal(err)
	}
	want := broker.Disk{
		MinFreeBytes: broker.Disabled, MinFreePercent: broker.Disabled, BallastBytes: broker.Disabled,
		ScrubInterval: broker.Disabled, ScrubBytesPerSecond: broker.Disabled,
		SlowSyncThreshold: time.Second, ErasureDeadline: 24 * time.Hour,
	}
	if got := brokerConfig(c, nil).Disk; got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestSmallVolumeRejectsOnlyNewNode(t *testing.T) {
	if runtime.GOOS == "windows" {
		t.Skip("nodes do not run on Windows")
	}
	c := &config.Config{DataDir: t.TempDir(), DiskFreeBytes: 1 << 60}
	if checkResources(c) == nil {
		t.Error("a new node was accepted")
	}
	if err := os.Mkdir(filepath.Join(c.DataDir, "store"), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := checkResources(c); err != nil {
		t.Errorf("existing node: %v", err)
	}
}
