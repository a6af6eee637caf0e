package mirror

import (
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestCongestionRequiresSlowLink(t *testing.T) {
	const near, distant = 2 * time.Millisecond, 200 * time.Millisecond
	for name, c := range map[string]struct {
		received            int
		roundTrip, transfer time.Duration
		want                bool
	}{
		"share of a slow link":         {100_000, near, 3 * time.Second, true},
		"all of a slow link":           {600_000, near, time.Second, true},
		"response that timed out":      {0, distant, 15 * time.Second, true},
		"fast link":                    {8 << 20, 100 * time.Microsecond, time.Second, false},
		"distant link with lost data":  {90_000, distant, time.Second, false},
		"small response of quiet data": {100, near, 10 * time.Millisecond, false},
	} {
		d := congestionDetector{congested: !c.want}

		d.observe(c.received, c.roundTrip, c.transfer)

		if d.congested != c.want {
			t.Errorf("%s: congested = %t, want %t", name, d.congested, c.want)
		}
	}
}

func TestCongestionDoesNotMistakeDelayForDistance(t *testing.T) {
	var d congestionDetector

	for _, wait := range []time.Duration{time.Second, 2 * time.Millisecond, fetchMaxWait} {
		d.observe(100_000, wait, time.Second)
	}

	if !d.congested {
		t.Errorf("congested = false with a round trip of %v, want true", d.roundTrip)
	}
}

func newReadyRound(congested bool, tasks ...*task) readyRound {
	return readyRound{fetcher: &fetcher{congestion: congestionDetector{congested: congested}}, tasks: tasks}
}

func TestCongestedFetchersTakeTurns(t *testing.T) {
	var turns fetchTurns
	ready := []readyRound{newReadyRound(true, &task{}), newReadyRound(true, &task{}), newReadyRound(true, &task{})}

	var order []int
	for second := range int64(6) {
		for _, r := range turns.admit(ready) {
			order = append(order, slices.IndexFunc(ready, func(o readyRound) bool { return o.fetcher == r.fetcher }))
			r.fetcher.usedAt = time.Unix(second, 0)
			turns.finish(r.fetcher)
		}
	}

	if want := []int{0, 1, 2, 0, 1, 2}; !slices.Equal(order, want) {
		t.Errorf("fetchers ran in the order %v, want %v", order, want)
	}
}

func TestOnlyCongestedBacklogsUseTurn(t *testing.T) {
	unreachable := newReadyRound(true, &task{})
	unreachable.fetcher.congestion.observeNoResponse()

	for name, c := range map[string]struct {
		round readyRound
		want  bool
	}{
		"congested backlog":  {newReadyRound(true, &task{caughtUp: true}, &task{}), true},
		"fast backlog":       {newReadyRound(false, &task{}), false},
		"long poll":          {newReadyRound(true, &task{caughtUp: true}), false},
		"schemas":            {newReadyRound(true, &task{name: metadata.Schemas}), false},
		"unreachable broker": {unreachable, false},
	} {
		var free fetchTurns
		taken := fetchTurns{holder: &fetcher{}}

		free.admit([]readyRound{c.round})
		taken.finish(c.round.fetcher) // The end of another fetcher's round must not free the turn.
		admitted := taken.admit([]readyRound{c.round})

		if took := free.holder != nil; took != c.want {
			t.Errorf("%s: took the free turn = %t, want %t", name, took, c.want)
		}
		if waited := len(admitted) == 0; waited != c.want {
			t.Errorf("%s: waited for the turn = %t, want %t", name, waited, c.want)
		}
	}
}
