package redrive

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// newUnreachableClient returns a client whose dials block until canceled.
func newUnreachableClient(t *testing.T) Client {
	client, err := kgo.NewClient(kgo.Dialer(func(ctx context.Context, _, _ string) (net.Conn, error) {
		<-ctx.Done()
		return nil, ctx.Err()
	}))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	return Client{Kafka: client, Timeout: time.Hour}
}

func TestRunCanceledWhileLoadingProgress(t *testing.T) {
	for _, repeat := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		client, err := kgo.NewClient(kgo.Dialer(func(context.Context, string, string) (net.Conn, error) {
			cancel()
			return nil, context.Canceled
		}))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(client.Close)

		request := Request{Group: "queue", Spans: []Span{{Upto: 1}}, Repeat: repeat}
		result, err := Client{Kafka: client, Timeout: time.Hour}.Run(ctx, request, nil)
		cancel()
		if err != context.Canceled || result.ProgressErr != nil {
			t.Errorf("repeat=%t: got error %q and progress error %v, want only context.Canceled",
				repeat, err, result.ProgressErr)
		}
	}
}

func TestJobsLimitsAndOwnership(t *testing.T) {
	var jobs Jobs
	begin := func(owner string, group int) error {
		return jobs.Start(owner, newUnreachableClient(t), Request{Group: fmt.Sprint(group), Spans: []Span{{Upto: 1}}})
	}
	finish := func(owner, group string) { // An empty job finishes immediately.
		if err := jobs.Start(owner, newUnreachableClient(t), Request{Group: group}); err != nil {
			t.Fatal(err)
		}
		jobs.running.Wait()
	}

	finish("b", "oldest")
	for i := range 2 * maxRetainedJobs {
		finish("a", fmt.Sprint("done", i))
	}
	if jobs.Get("b", "oldest") == nil {
		t.Error("the jobs of one owner evicted the only result of another")
	}

	for _, step := range []struct {
		owner string
		group int
		want  error
	}{
		{"a", 0, nil}, {"a", 1, nil}, {"a", 2, ErrBusy},
		{"b", 0, ErrAlreadyRunning}, {"b", 2, nil}, {"b", 3, ErrBusy},
		{"c", 3, nil}, {"d", 4, ErrBusy},
	} {
		if err := begin(step.owner, step.group); err != step.want {
			t.Errorf("%s starts a job for group %d: got %v, want %v", step.owner, step.group, err, step.want)
		}
	}
	if jobs.Get("b", "0") != nil || len(jobs.all) > maxRetainedJobs {
		t.Errorf("got job %+v for another owner and %d retained jobs, want nil and at most maxRetainedJobs",
			jobs.Get("b", "0"), len(jobs.all))
	}
	jobs.Close()
	if status := jobs.Get("a", "0"); status.Ended.IsZero() || status.Err != context.Canceled ||
		begin("a", 0) != ErrBusy {
		t.Errorf("after Close: got %+v, want a canceled job and no new jobs", status)
	}
}
