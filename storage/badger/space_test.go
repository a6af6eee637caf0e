package badger

import (
	"os"
	"path/filepath"
	"testing"
)

// The ballast is created if space permits, survives restarts, and is deleted when it is disabled.
func TestBallast(t *testing.T) {
	const ballastBytes, missing = 3<<20 + 1, -1
	dir := t.TempDir()
	checkSize := func(when string, want int64) {
		t.Helper()
		got := int64(missing)
		if info, err := os.Stat(filepath.Join(dir, ballastName)); err == nil {
			got = info.Size()
		}
		if got != want {
			t.Fatalf("%s: ballast size = %d, want %d (%d means no file)", when, got, want, missing)
		}
	}

	start := func(bytes int64) *Store {
		t.Helper()
		return mustOpenWith(t, Options{Dir: dir, Fatal: func(err error) { t.Error(err) }, BallastBytes: bytes})
	}

	s := start(ballastBytes)
	checkSize("before RestoreBallast", missing)

	// The ballast does not count as used space.
	used := s.Usage().Disk
	if err := s.RestoreBallast(); err != nil {
		t.Fatal(err)
	}
	checkSize("after RestoreBallast", ballastBytes)
	if got := s.Usage().Disk; got != used {
		t.Fatalf("disk usage with the ballast = %d, want %d as without it", got, used)
	}
	mustClose(t, s)

	mustClose(t, start(ballastBytes))
	checkSize("after a restart with free space", ballastBytes)

	mustClose(t, start(0))
	checkSize("after a restart without ballast", missing)

	s = start(1 << 60) // simulates free space below the ballast size
	if err := s.RestoreBallast(); err != nil {
		t.Fatal(err)
	}
	checkSize("after RestoreBallast with insufficient space", missing)
	mustClose(t, s)
}

func TestBallastGrowsOnRequestAndSurvivesRestart(t *testing.T) {
	const mib = 1 << 20
	options := Options{Dir: t.TempDir(), Fatal: func(err error) { t.Error(err) }, BallastBytes: 2 * mib}
	var s *Store
	start := func(bufferBytes int64) {
		options.WriteBufferBytes = bufferBytes
		s = mustOpenWith(t, options)
		s.FinishStartup()
	}
	restoreAndExpect := func(when string, wantBallast, wantBuffer int64) {
		t.Helper()
		if err := s.RestoreBallast(); err != nil {
			t.Fatal(err)
		}
		if got := s.space.guard.BallastBytes(); got != wantBallast {
			t.Errorf("%s: ballast bytes = %d, want %d", when, got, wantBallast)
		}
		if got := s.ReplayableBufferBytes(); got != wantBuffer {
			t.Errorf("%s: replayable buffer bytes = %d, want %d", when, got, wantBuffer)
		}
	}

	start(4 * mib)
	if s.WriteBufferBytes() < 4*mib {
		mustClose(t, s)
		t.Skip("the file system is too small for the write buffers")
	}
	restoreAndExpect("when created", 2*mib, 0)
	restoreAndExpect("without a request", 2*mib, 0)
	mustClose(t, s)

	options.Watermarks.FreePercent = 50
	start(4 * mib)
	s.RequestBufferBytes(64 * mib)
	restoreAndExpect("below twice the watermark", 2*mib, 0)
	mustClose(t, s)

	options.Watermarks.FreePercent = 0
	start(4 * mib)
	s.RequestBufferBytes(64 * mib)
	restoreAndExpect("after a request above the limit", 11*mib, 4*mib)
	mustClose(t, s)

	start(4 * mib)
	restoreAndExpect("after a restart", 11*mib, 4*mib)
	mustClose(t, s)

	start(2 * mib)
	restoreAndExpect("after a restart with smaller buffers", 13*mib/2, 2*mib)
	mustClose(t, s)
}
