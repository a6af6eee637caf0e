package faultinject

import (
	"context"
	"net/http"
	"net/http/httptest"
	"runtime"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/storage"
)

func TestHandler(t *testing.T) {
	f := &Faults{Drops: &Drops{}}
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() { // simulates the node's disk monitor
		for ctx.Err() == nil {
			f.reportedDiskSpace(storage.DiskSpace{})
			runtime.Gosched()
		}
	}()
	for path, want := range map[string]int{
		"/slow?by=300ms": 204, "/disk?full=true": 204, "/drop?api=produce&next=2": 204,
		"/drop?api=Produce&next=1&what=response": 204,
		"/drop?api=Produce&next=1&what=request":  204,
		"/slow":                                  400, "/slow?by=-1s": 400, "/disk?full=maybe": 400,
		"/drop?api=Nothing&next=1": 400,
		"/drop?api=&next=1":        400,
		"/drop?api=Produce":        400, "/drop?api=Produce&next=1&what=all": 400, "/other": 404,
		"/cut?from=2&from=3": 204, "/cut?from=x": 400,
	} {
		w := httptest.NewRecorder()
		f.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
		if w.Code != want {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, want)
		}
	}
	if time.Duration(f.responseDelay.Load()) != 300*time.Millisecond || !f.diskFull.Load() ||
		f.Drops.Remaining(int16(kmsg.Produce)) != 4 {
		t.Errorf("got delay %v, disk full %v and %d drops, want 300ms, true and 4",
			f.responseDelay.Load(), f.diskFull.Load(), f.Drops.Remaining(int16(kmsg.Produce)))
	}
	if blocked := f.blocklist.blockedPeers(); len(blocked) != 2 || !f.blocklist.isBlocked(3) {
		t.Errorf("got blocked peers %v, want [2 3]", blocked)
	}
	f.Handler().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/reset", nil))
	if f.responseDelay.Load() != 0 || f.diskFull.Load() || f.Drops.Remaining(int16(kmsg.Produce)) != 0 {
		t.Error("a fault remains after /reset")
	}
}
