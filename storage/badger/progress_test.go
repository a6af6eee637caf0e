package badger

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressIsRateLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log strings.Builder
		var got []string
		report := func(status string) { got = append(got, status) }
		p := newOpenProgress(slog.New(slog.NewTextHandler(&log, nil)), report)

		p.startStep("a", 10)
		for range 10 {
			time.Sleep(time.Second / 2) //nolint:forbidigo // advances the synctest clock
			p.advance(1)
		}
		p.startStep("b", 0)
		// A stalled step reports nothing.
		time.Sleep(time.Hour) //nolint:forbidigo // advances the synctest clock

		want := []string{"a (0%)", "a (20%)", "a (40%)", "a (60%)", "a (80%)", "a (100%)", "b"}
		if !slices.Equal(got, want) {
			t.Errorf("got reports %q, want %q", got, want)
		}
		if n := strings.Count(log.String(), "\n"); n != 1 {
			t.Errorf("got %d log records, want one after five seconds: %q", n, log.String())
		}
		if want := "a (100%)"; !strings.Contains(log.String(), want) {
			t.Errorf("got log %q, want it to contain %q", log.String(), want)
		}
	})
}
