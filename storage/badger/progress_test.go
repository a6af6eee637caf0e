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
		p := newOpenProgress(slog.New(slog.NewTextHandler(&log, nil)), func(status string) { got = append(got, status) })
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
		if strings.Count(log.String(), "\n") != 1 || !strings.Contains(log.String(), "a (100%)") {
			t.Errorf("got log %q, want one record after five seconds", log.String())
		}
	})
}
