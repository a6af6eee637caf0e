package badger

import (
	"os"
	"path/filepath"
	"testing"
)

// The ballast is created if space permits, survives restarts, and is deleted when it is disabled.
func TestBallast(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, ballastName)
	size := func() int64 {
		info, err := os.Stat(path)
		if err != nil {
			return -1
		}
		return info.Size()
	}
	start := func(bytes int64) *Store {
		t.Helper()
		s, err := Open(Options{Dir: dir, Fatal: func(err error) { t.Error(err) }, BallastBytes: bytes})
		if err != nil {
			t.Fatal(err)
		}
		return s
	}
	s := start(3<<20 + 1)
	if size() != -1 {
		t.Fatal("ballast exists before RestoreBallast")
	}
	used := s.Usage().Disk
	if err := s.RestoreBallast(); err != nil || size() != 3<<20+1 {
		t.Fatalf("%d bytes, %v", size(), err)
	}
	if got := s.Usage().Disk; got != used {
		t.Fatalf("the ballast counts as used: %d after %d", got, used)
	}
	mustClose(t, s)
	mustClose(t, start(3<<20+1))
	if size() != 3<<20+1 {
		t.Fatalf("unexpected ballast size %d after restart with free space", size())
	}
	mustClose(t, start(0))
	if size() != -1 {
		t.Fatalf("unexpected ballast size %d after restart without ballast", size())
	}
	s = start(1 << 60) // simulates free space below the ballast size
	if err := s.RestoreBallast(); err != nil || size() != -1 {
		t.Fatalf("ballast was recreated despite insufficient space: %d bytes, %v", size(), err)
	}
	mustClose(t, s)
}
