package diskspace

import "testing"

func TestNextLevel(t *testing.T) {
	const gib = 1 << 30
	defaults := Watermarks{FreeBytes: 2 * gib, FreePercent: 5}

	for _, c := range []struct {
		name        string
		marks       Watermarks
		before      Level
		free, total int64
		want        Level
	}{
		{
			name:  "an empty disk",
			marks: defaults, before: OK, free: 90 * gib, total: 100 * gib, want: OK,
		},
		{
			name:  "percentage watermark exceeds byte watermark",
			marks: defaults, before: OK, free: 5*gib - 1, total: 100 * gib, want: Low,
		},
		{
			name:  "just enough",
			marks: defaults, before: OK, free: 5 * gib, total: 100 * gib, want: OK,
		},
		{
			name:  "byte watermark exceeds percentage watermark",
			marks: defaults, before: OK, free: 2*gib - 1, total: 10 * gib, want: Low,
		},
		{
			name:  "Full below half the watermark",
			marks: defaults, before: OK, free: gib - 1, total: 10 * gib, want: Full,
		},
		{
			name:  "pending writes exceed free space",
			marks: defaults, before: OK, free: -gib, total: 10 * gib, want: Full,
		},
		{
			name:  "stays Low at the watermark",
			marks: defaults, before: Low, free: 2 * gib, total: 10 * gib, want: Low,
		},
		{
			name:  "leaves Low 25 percent above the watermark",
			marks: defaults, before: Low, free: 2*gib + gib/2, total: 10 * gib, want: OK,
		},
		{
			name:  "stays Full at half the watermark",
			marks: defaults, before: Full, free: gib, total: 10 * gib, want: Full,
		},
		{
			name:  "full becomes low",
			marks: defaults, before: Full, free: gib + gib/4, total: 10 * gib, want: Low,
		},
		{
			name:  "full becomes OK",
			marks: defaults, before: Full, free: 3 * gib, total: 10 * gib, want: OK,
		},
		{
			name:  "unknown size",
			marks: defaults, before: Low, free: 0, total: 0, want: OK,
		},
		{
			name:  "watermarks disabled",
			marks: Watermarks{}, before: Full, free: 0, total: 10 * gib, want: OK,
		},
		{
			name:  "bytes alone",
			marks: Watermarks{FreeBytes: gib}, before: OK, free: gib - 1, total: 1000 * gib, want: Low,
		},
		{
			name:  "percent alone",
			marks: Watermarks{FreePercent: 10}, before: OK, free: 9, total: 100, want: Low,
		},
	} {
		if got := c.marks.NextLevel(c.before, c.free, c.total); got != c.want {
			t.Errorf("%s: got level %v, want %v", c.name, got, c.want)
		}
	}
}

// Fluctuations of less than 25% above a threshold do not change the level.
func TestLevelsDoNotFlap(t *testing.T) {
	w := Watermarks{FreeBytes: 1000}
	for mark, level := range map[int64]Level{1000: Low, 500: Full} {
		at, changes := OK, 0
		for i := range int64(100) {
			// alternates between just below the threshold and just below 125% of it
			free := mark - 1 + i%2*(mark/4)
			if next := w.NextLevel(at, free, 10_000); next != at {
				at = next
				changes++
			}
		}

		if at != level {
			t.Errorf("around %d bytes: got level %v, want %v", mark, at, level)
		}
		if changes != 1 {
			t.Errorf("around %d bytes: got %d level changes, want 1", mark, changes)
		}
	}
}
