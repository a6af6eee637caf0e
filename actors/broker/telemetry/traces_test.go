package telemetry

import (
	"context"
	"errors"
	"maps"
	"testing"
	"time"

	"go.opentelemetry.io/otel/sdk/resource"
	sdk "go.opentelemetry.io/otel/sdk/trace"

	"github.com/troupe-mq/troupe/actors/instrument/tracing"
)

// dead is a collector that takes nothing: it says so, or does not answer at all.
type dead struct{ silent bool }

func (d dead) ExportSpans(ctx context.Context, _ []sdk.ReadOnlySpan) error {
	if d.silent {
		<-ctx.Done()
		return ctx.Err()
	}
	return errors.New("no collector listens there")
}

func (dead) Shutdown(context.Context) error { return nil }

// TestWhatIsLostIsCounted: every span that a collector does not get is counted, and one that does
// not answer holds up neither the node nor its end.
func TestWhatIsLostIsCounted(t *testing.T) {
	const many = 20_000
	for _, silent := range []bool{false, true} {
		d := newSpanPipeline(dead{silent}, resource.Empty())
		for range many {
			d.enqueueSpan(tracing.Span{Name: "produce", Context: tracing.Context{Trace: tracing.TraceID{1}, Span: tracing.SpanID{1}}})
		}
		if silent && d.dropped.Load() == 0 {
			t.Error("nobody answers, and nothing counts as lost")
		}
		patience := time.Minute
		if silent {
			patience = time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		_ = d.shutdown(ctx)
		cancel()
		select {
		case <-d.done:
		case <-time.After(time.Minute):
			t.Fatal("the node's goroutine waits for the collector after the end")
		}
		if n := d.dropped.Load(); !silent && n != many {
			t.Errorf("%d spans count as lost, want all %d", n, many)
		}
	}
}

// TestWhoseRecordsTheyAre: the spans of a share group say of which records they are, and whose.
func TestWhoseRecordsTheyAre(t *testing.T) {
	s := tracing.Span{
		Name: "release", Kind: tracing.Server, Location: tracing.Location{Topic: "jobs", Partition: 3, Offset: 7},
		Delivery: &tracing.Delivery{Group: "crew", Member: "a", Last: 9, Records: 2, Count: 4},
	}
	got := make(map[string]string)
	for _, a := range spanAttributes(&s) {
		got[string(a.Key)] = a.Value.String()
	}
	want := map[string]string{
		"messaging.system": "kafka", "messaging.destination.name": "jobs", "messaging.destination.partition.id": "3", "messaging.kafka.offset": "7",
		"messaging.operation.name": "release", "messaging.operation.type": "settle", "messaging.consumer.group.name": "crew",
		"messaging.batch.message_count": "2", "troupe.offset.last": "9", "troupe.member": "a", "troupe.delivery.count": "4", "troupe.shard": "0",
	}
	if !maps.Equal(got, want) {
		t.Errorf("%v, want %v", got, want)
	}
}
