package spaceguard

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

const mib = 1 << 20

// disk is a Guard on a simulated file system.
type disk struct {
	*Guard
	capacity atomic.Int64 // bytes that are free or used by the ballast
}

// onFullDisk runs f on a full disk with 64 MiB of ballast and 8 MiB of headroom.
func onFullDisk(t *testing.T, f func(*testing.T, *disk)) {
	synctest.Test(t, func(t *testing.T) {
		d, path := new(disk), filepath.Join(t.TempDir(), "BALLAST")
		d.Guard = &Guard{
			FreeBytes: func() int64 { return max(d.capacity.Load()-d.BallastBytes(), 0) },
			Headroom:  8 * mib, RunningBytes: 32 * mib, BallastPath: path, Logger: slog.New(slog.DiscardHandler),
		}
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 64*mib)); err != nil {
			t.Fatal(err)
		}
		d.setFree(0)
		f(t, d)
	})
}

func (d *disk) setFree(bytes int64) { d.capacity.Store(d.BallastBytes() + bytes) }

func TestEnsureReleasesOnlyNecessaryBallast(t *testing.T) {
	for name, c := range map[string]struct {
		free, write, wantBallast int64 // MiB
		running                  bool
		wantErr                  error
	}{
		"enough space":                {free: 9, write: 1, wantBallast: 64},
		"only the headroom is free":   {free: 8, write: 1, wantBallast: 59},
		"startup uses all ballast":    {write: 56, wantBallast: 0},
		"startup exceeds the ballast": {write: 57, wantBallast: 64, wantErr: syscall.ENOSPC},
		"running uses half":           {running: true, write: 24, wantBallast: 32},
		"running exceeds half":        {running: true, write: 25, wantBallast: 64, wantErr: syscall.ENOSPC},
	} {
		onFullDisk(t, func(t *testing.T, d *disk) {
			d.setFree(c.free * mib)
			if c.running {
				d.FinishStartup()
			}

			err := d.Ensure(c.write * mib)

			if !errors.Is(err, c.wantErr) {
				t.Errorf("%s: got error %v, want %v", name, err, c.wantErr)
			}
			if got := d.BallastBytes(); got != c.wantBallast*mib {
				t.Errorf("%s: ballast bytes = %v, want %v", name, got, c.wantBallast*mib)
			}
		})
	}
}

func TestWaitBlocksWhileAnotherProgramTakesReleasedSpace(t *testing.T) {
	onFullDisk(t, func(t *testing.T, d *disk) {
		d.FinishStartup()
		var returned atomic.Int32
		go func() {
			d.Wait(mib)
			returned.Add(1)
		}()

		// Another program takes all the space that the guard releases.
		for range 100 {
			time.Sleep(releaseDelay / 2) //nolint:forbidigo // advances the synctest clock
			synctest.Wait()
			d.setFree(0)
		}

		go func() {
			d.WaitInBackground(mib)
			returned.Add(1)
		}()
		synctest.Wait()
		if got := returned.Load(); got != 0 {
			t.Errorf("calls that returned on a full disk = %v, want 0", got)
		}
		if got := d.IsBlocked(); !got {
			t.Errorf("IsBlocked on a full disk = %v, want true", got)
		}
		if got := d.BallastBytes(); got < 32*mib {
			t.Errorf("the ballast has %d bytes, want at least 32 MiB", got)
		}

		// Free space unblocks both calls.
		d.setFree(9 * mib)
		time.Sleep(2 * pollInterval) //nolint:forbidigo // advances the synctest clock
		if got := returned.Load(); got != 2 {
			t.Errorf("calls that returned with free space = %v, want 2", got)
		}
		if got := d.IsBlocked(); got {
			t.Errorf("IsBlocked with free space = %v, want false", got)
		}
	})
}

func TestRetryRepeatsOnlyOnFullFileSystem(t *testing.T) {
	for name, c := range map[string]struct {
		free        int64
		first, want error
	}{
		"ENOSPC on a full disk":      {first: syscall.ENOSPC, want: nil},
		"other error on a full disk": {first: syscall.EIO, want: syscall.EIO},
		"ENOSPC with free space":     {free: 9 * mib, first: syscall.ENOSPC, want: syscall.ENOSPC},
	} {
		onFullDisk(t, func(t *testing.T, d *disk) {
			d.setFree(c.free)

			calls := 0
			err := d.Retry(mib, func() error {
				calls++
				return []error{c.first, nil}[calls-1]
			})

			if !errors.Is(err, c.want) {
				t.Errorf("%s: got error %v, want %v", name, err, c.want)
			}
		})
	}
}

func TestRestoreBallastGrowsAndShrinks(t *testing.T) {
	onFullDisk(t, func(t *testing.T, d *disk) {
		for _, want := range []int64{mib, 2*mib + 1} {
			if err := d.RestoreBallast(want); err != nil {
				t.Errorf("RestoreBallast(%d): %v", want, err)
			}
			if got := d.BallastBytes(); got != want {
				t.Errorf("ballast bytes = %v, want %v", got, want)
			}
		}
	})
}

func TestRunningNodeRetainsEnlargedBallast(t *testing.T) {
	onFullDisk(t, func(t *testing.T, d *disk) {
		if err := os.Truncate(d.BallastPath, 200*mib); err != nil {
			t.Fatal(err)
		}
		d.setFree(0)
		d.FinishStartup()

		if err := d.Ensure(25 * mib); !errors.Is(err, syscall.ENOSPC) {
			t.Errorf("write that exceeds RunningBytes: got error %v, want ENOSPC", err)
		}
		if err := d.Ensure(24 * mib); err != nil {
			t.Errorf("write within RunningBytes: %v", err)
		}

		// A partial restore must not expose the retained bytes to the running node.
		if err := d.RestoreBallast(169 * mib); err != nil {
			t.Fatal(err)
		}
		if got, want := d.RetainedBytes(), int64(168*mib); got != want {
			t.Errorf("retained bytes = %d, want %d", got, want)
		}
	})
}
