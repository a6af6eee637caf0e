package audit

import (
	"log/slog"
	"os"
	"testing"
	"testing/synctest"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

func TestBlockedFileBlocksNeitherRecordNorClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &Log{lines: make(chan []byte, 2), done: make(chan struct{})} // no writer drains the queue
		for range 5 {
			l.Record(newDecision(1, authz.Write, false))
		}
		if err := l.Close(); err == nil || l.Dropped() != 3 {
			t.Errorf("got error %v and %d dropped events, want an error and 3", err, l.Dropped())
		}
	})
}

func TestWriteErrorsAreCounted(t *testing.T) {
	if _, err := os.Stat("/dev/full"); err != nil {
		t.Skip(err)
	}
	l, err := Open(Options{File: "/dev/full", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	for range 30 {
		l.Record(newDecision(1, authz.Write, false))
	}
	if err := l.Close(); err != nil || l.Dropped() != 30 {
		t.Errorf("got error %v and %d dropped events, want 30", err, l.Dropped())
	}
}
