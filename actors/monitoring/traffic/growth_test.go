package traffic

import "testing"

func TestFullBytes(t *testing.T) {
	for name, c := range map[string]struct {
		log  Growth
		want int64
	}{
		"by time":    {Growth{10, 5, 60_000, -1, false}, 300},
		"by size":    {Growth{10, 5, 60_000, 100, false}, 100},
		"no limit":   {Growth{10, 5, -1, -1, false}, Unlimited},
		"overflow":   {Growth{10, 5e6, Unlimited, -1, false}, Unlimited},
		"idle":       {Growth{10, 0, -1, -1, false}, 10},
		"slowed":     {Growth{1000, 5, 60_000, -1, false}, 1000},
		"compacted":  {Growth{10, 5, -1, -1, true}, 10},
		"unmeasured": {Growth{10, Unknown, 60_000, -1, false}, Unknown},
	} {
		if got := c.log.FullBytes(); got != c.want {
			t.Errorf("%s: got %d, want %d", name, got, c.want)
		}
	}
}

func TestForecastStopsEachLogAtItsRetention(t *testing.T) {
	limited := Growth{BytesPerSecond: 9, RetentionMS: 10_000, RetentionBytes: -1}
	endless := Growth{BytesPerSecond: 1, RetentionMS: -1, RetentionBytes: -1}
	unmeasured := Growth{BytesPerSecond: Unknown}

	for name, c := range map[string]struct {
		free         int64
		logs         []Growth
		full, fullIn int64
	}{
		"fits":             {100, []Growth{limited, unmeasured}, 95, Unlimited},
		"before the limit": {50, []Growth{endless, limited}, Unlimited, 5},
		"after the limit":  {200, []Growth{endless, limited}, Unlimited, 110},
		"full":             {0, []Growth{unmeasured}, Unknown, 0},
		"just started":     {100, []Growth{unmeasured}, Unknown, Unknown},
		"no disk":          {Unknown, []Growth{limited}, 95, Unknown},
		"no logs":          {100, nil, 5, Unlimited},
	} {
		d := Disk{UsedBytes: 5, FreeBytes: c.free}
		d.Forecast(c.logs)
		if d.FullBytes != c.full || d.FullInSeconds != c.fullIn {
			t.Errorf("%s: got %+v, want %d bytes and %d seconds", name, d, c.full, c.fullIn)
		}
	}
}
