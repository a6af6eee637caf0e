package wal

import (
	"bytes"
	"os"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/troupe-mq/troupe/storage/storagetest/pagecache"
)

// An odd offset is rejected like a block of 4 KiB on a disk with larger sectors.
func TestAppendFallsBackAfterRejectedDirectWrite(t *testing.T) {
	pagecache.RequireDirectIO(t)
	s, err := openSegments(t.TempDir(), 0)
	if err != nil {
		t.Fatal(err)
	}
	defer s.close()

	s.offset++
	body := []byte("the body of a record")
	if err := s.append(1, body); err != nil {
		t.Fatal(err)
	}

	f := s.files[s.current]
	if content, err := os.ReadFile(f.Name()); !bytes.Contains(content, body) {
		t.Errorf("the segment lacks the record (read error: %v)", err)
	}
	if flags, err := unix.FcntlInt(f.Fd(), unix.F_GETFL, 0); err != nil || flags&unix.O_DSYNC == 0 {
		t.Errorf("the segment has the flags %#o (error: %v), want O_DSYNC among them", flags, err)
	}
}
