package redrive

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// unanswered is a client of a cluster that is never reached.
func unanswered(t *testing.T) Client {
	client, err := kgo.NewClient(kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return Client{Kafka: client, Patience: time.Hour}
}

func TestJobsAreFewAndEachIsSomebodys(t *testing.T) {
	var jobs Jobs
	begin := func(by string, group int) error {
		return jobs.Start(by, unanswered(t), Order{Group: fmt.Sprint(group), Spans: []Span{{Upto: 1}}})
	}
	for i := range 2 * maxRetainedJobs { // these have nothing to do
		if err := jobs.Start("a", unanswered(t), Order{Group: fmt.Sprint("done", i)}); err != nil {
			t.Fatal(err)
		}
		jobs.running.Wait()
	}
	for group := range maxRunningJobs {
		if err := begin("a", group); err != nil {
			t.Fatal(err)
		}
	}
	if twice, more := begin("b", 0), begin("a", maxRunningJobs); twice != ErrAlreadyRunning || more != ErrBusy {
		t.Errorf("a second for a group: %v; one too many: %v", twice, more)
	}
	if jobs.Get("b", "0") != nil || len(jobs.all) > maxRetainedJobs {
		t.Errorf("somebody else is told %+v, and %d are known", jobs.Get("b", "0"), len(jobs.all))
	}
	jobs.Close()
	if is := jobs.Get("a", "0"); is.Ended.IsZero() || is.Err != context.Canceled || begin("a", 0) != ErrBusy {
		t.Errorf("after the end: %+v", is)
	}
}
