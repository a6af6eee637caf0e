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
	f := &Faults{Dropped: &Drops{}}
	ctx, node := context.WithCancel(t.Context())
	defer node()
	go func() { // looks at its disk
		for ctx.Err() == nil {
			f.room(storage.DiskSpace{})
			runtime.Gosched()
		}
	}()
	for path, want := range map[string]int{
		"/slow?by=300ms": 204, "/disk?full=true": 204, "/drop?api=produce&next=2": 204, "/drop?api=Produce&next=1&what=answer": 204,
		"/slow": 400, "/slow?by=-1s": 400, "/disk?full=maybe": 400, "/drop?api=Nothing&next=1": 400, "/drop?api=&next=1": 400,
		"/drop?api=Produce": 400, "/drop?api=Produce&next=1&what=all": 400, "/other": 404,
		"/cut?from=2&from=3": 204, "/cut?from=x": 400,
	} {
		w := httptest.NewRecorder()
		f.Handler().ServeHTTP(w, httptest.NewRequest(http.MethodPost, path, nil))
		if w.Code != want {
			t.Errorf("%s: %d %s, want %d", path, w.Code, w.Body, want)
		}
	}
	if time.Duration(f.slow.Load()) != 300*time.Millisecond || !f.full.Load() || f.Dropped.Left(int16(kmsg.Produce)) != 3 {
		t.Errorf("%v, %v and %d to be dropped", f.slow.Load(), f.full.Load(), f.Dropped.Left(int16(kmsg.Produce)))
	}
	if cut := f.cuts.all(); len(cut) != 2 || !f.cuts.has(3) {
		t.Errorf("it is cut from %v", cut)
	}
}
