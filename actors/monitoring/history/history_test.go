package history

import (
	"encoding/json"
	"log/slog"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/latency"
)

func TestSamplesCoverOneInterval(t *testing.T) {
	var s Store
	var h latency.Histogram
	h.Record(1_000_000)
	s.Record(Reading{At: time.Unix(101, 0), BytesIn: 5000, ProduceLatency: h.Read()})
	h.Record(7)
	lags := []GroupLag{{Group: "g", Lag: 3}}
	s.Record(Reading{At: time.Unix(111, 0), BytesIn: 6000, BytesOut: 20, ProduceLatency: h.Read(), Lags: lags})
	s.Record(Reading{At: time.Unix(121, 0), BytesIn: 6000, BytesOut: 20, ProduceLatency: h.Read()})
	want := []Sample{{110_000, 100, 2, 7, lags}, {120_000, 0, 0, -1, nil}}
	if got := s.Read(Query{Samples: true}).Samples; !reflect.DeepEqual(got, want) {
		t.Errorf("got %v, want %v", got, want)
	}
	if got := s.Read(Query{Samples: true, Since: 120_000}).Samples; !reflect.DeepEqual(got, want[1:]) {
		t.Errorf("got %v since the second sample, want %v", got, want[1:])
	}
}

func TestSampleRetainsOnlyLargestLags(t *testing.T) {
	var lags []GroupLag
	for i, name := range strings.Split("abcdefg", "") {
		lags = append(lags, GroupLag{Group: name, Lag: int64(i)})
	}

	var s Store
	s.Record(Reading{At: time.Unix(100, 0)})
	s.Record(Reading{At: time.Unix(110, 0), Lags: lags})

	var got string
	for _, l := range s.Read(Query{Samples: true}).Samples[0].Lags {
		got += l.Group
	}
	if want := "gfedc"; got != want {
		t.Errorf("got groups %q, want %q", got, want)
	}
}

func TestSamplesBoundedWhenClockMovesBackward(t *testing.T) {
	var s Store
	for range 3 {
		for i := range int64(1000) {
			s.Record(Reading{At: time.Unix(10*i, 0)})
		}
		if got, want := len(s.samples), int(Window/Interval); got != want {
			t.Fatalf("got %d samples, want %d", got, want)
		}
	}
}

func TestHandlerStoresOnlyEvents(t *testing.T) {
	type nodeID int32
	var s Store
	log := slog.New(s.Handler()).With("group", "7")
	log.Error("not an event")
	log.Debug("too detailed", "event", "detail")
	log.Warn("node lost", "event", "node.lost", "topics", []string{"a", "b"}, "peer", nodeID(3))
	want := []Attr{
		{Key: "group", Value: "7"}, {Key: "peer", Value: "3", Numeric: true},
		{Key: "topics", Value: "a"}, {Key: "topics", Value: "b"},
	}
	got := s.Read(Query{Events: MaxEvents}).Events
	if len(got) != 1 || got[0].Kind != "node.lost" || !slices.Equal(got[0].Attrs, want) {
		t.Errorf("got %+v, want one node.lost event with %+v", got, want)
	}
}

func TestEventBurstIsBoundedAndRetainsRareEvents(t *testing.T) {
	var s Store
	log := slog.New(s.Handler())
	log.Warn("node lost", "event", "node.lost")
	long := strings.Repeat("x", 32<<10)
	for range 2 * MaxEvents {
		log.Info("rebalanced", "event", "group.rebalanced", "group", long, "topics", slices.Repeat([]string{long}, 99))
	}
	r := s.Read(Query{Events: 2 * MaxEvents})
	if len(r.Events) != MaxEvents || r.Events[0].Kind != "node.lost" {
		t.Errorf("got %d events starting with %s, want %d and node.lost", len(r.Events), r.Events[0].Kind, MaxEvents)
	}
	if b, err := json.Marshal(r); err != nil || len(b) > 1<<20 {
		t.Errorf("got %d encoded bytes and error %v, want at most 1 MiB", len(b), err)
	}
}
