package poolmon

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

func TestMonitorWarnsOfSustainedUsage(t *testing.T) {
	var log strings.Builder
	var usage fairshare.Usage
	m := Monitor{
		Log:        slog.New(slog.NewTextHandler(&log, nil)),
		TenantName: func(id fairshare.ID) string { return fmt.Sprint("User:", id) },
		Measure: func() []Pool {
			return []Pool{{usage.Level("groups", 100), func() string { return "group g" }}}
		},
	}
	usage.Add(fairshare.Tenant{ID: 1}, 10)
	const user = "User:2, group g"
	for i, step := range []struct {
		used int64
		want string
	}{{100, ""}, {100, ""}, {79, ""}, {80, ""}, {80, ""}, {80, user}, {76, user}, {74, ""}, {80, ""}} {
		usage.Add(fairshare.Tenant{ID: 2}, step.used-usage.Total())
		m.Sample(time.Unix(int64(i), 0))
		if got, want := m.Statuses()[0], (Status{"groups", float64(step.used) / 100, step.want}); got != want {
			t.Errorf("sample %d: got %q, want %q", i, got, want)
		}
	}
	for _, text := range []string{"event=pool.nearly_full pool=groups", user, "event=pool.recovered"} {
		if strings.Count(log.String(), text) != 1 {
			t.Errorf("want %q once in the log:\n%s", text, &log)
		}
	}
}
