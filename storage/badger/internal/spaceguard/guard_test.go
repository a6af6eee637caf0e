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
			FreeBytes: func() int64 { return max(d.capacity.Load()-d.ballastBytes(), 0) },
			Headroom:  8 * mib, BallastPath: path, Logger: slog.New(slog.DiscardHandler),
		}
		if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, 64*mib)); err != nil {
			t.Fatal(err)
		}
		d.setFree(0)
		f(t, d)
	})
}

func (d *disk) setFree(bytes int64) { d.capacity.Store(d.ballastBytes() + bytes) }

func TestEnsureReleasesOnlyNecessaryBallast(t *testing.T) {
	for _, c := range []struct {
		free, write, wantBallast int64 // MiB
		running                  bool
		wantErr                  error
	}{
		{free: 9, write: 1, wantBallast: 64},
		{free: 8, write: 1, wantBallast: 59},
		{write: 56, wantBallast: 0},
		{write: 57, wantBallast: 64, wantErr: syscall.ENOSPC},
		{running: true, write: 24, wantBallast: 32},
		{running: true, write: 25, wantBallast: 64, wantErr: syscall.ENOSPC},
	} {
		onFullDisk(t, func(t *testing.T, d *disk) {
			d.setFree(c.free * mib)
			if c.running {
				d.FinishStartup()
			}
			if err := d.Ensure(c.write * mib); !errors.Is(err, c.wantErr) || d.ballastBytes() != c.wantBallast*mib {
				t.Errorf("%+v: got error %v and %d MiB of ballast", c, err, d.ballastBytes()/mib)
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
		if returned.Load() != 0 || !d.IsBlocked() || d.ballastBytes() < 32*mib {
			t.Errorf("%d calls returned, blocked is %t, ballast is %d", returned.Load(), d.IsBlocked(), d.ballastBytes())
		}
		d.setFree(9 * mib)
		time.Sleep(2 * pollInterval) //nolint:forbidigo // advances the synctest clock
		if returned.Load() != 2 || d.IsBlocked() {
			t.Errorf("with free space, %d of 2 calls returned, and blocked is %t", returned.Load(), d.IsBlocked())
		}
	})
}

func TestRetryRepeatsOnlyOnFullFileSystem(t *testing.T) {
	for _, c := range []struct {
		free        int64
		first, want error
	}{{0, syscall.ENOSPC, nil}, {0, syscall.EIO, syscall.EIO}, {9 * mib, syscall.ENOSPC, syscall.ENOSPC}} {
		onFullDisk(t, func(t *testing.T, d *disk) {
			d.setFree(c.free)
			calls := 0
			err := d.Retry(mib, func() error {
				calls++
				return []error{c.first, nil}[calls-1]
			})
			if !errors.Is(err, c.want) {
				t.Errorf("%v with %d free bytes: got %v, want %v", c.first, c.free, err, c.want)
			}
		})
	}
}

func TestRestoreBallastGrowsAndShrinks(t *testing.T) {
	onFullDisk(t, func(t *testing.T, d *disk) {
		for _, want := range []int64{mib, 2*mib + 1} {
			if err := d.RestoreBallast(want); err != nil || d.ballastBytes() != want {
				t.Errorf("got %d bytes and error %v, want %d bytes", d.ballastBytes(), err, want)
			}
		}
	})
}
