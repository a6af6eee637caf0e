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
		{"an empty disk", defaults, OK, 90 * gib, 100 * gib, OK},
		{"percentage watermark exceeds byte watermark", defaults, OK, 5*gib - 1, 100 * gib, Low},
		{"just enough", defaults, OK, 5 * gib, 100 * gib, OK},
		{"byte watermark exceeds percentage watermark", defaults, OK, 2*gib - 1, 10 * gib, Low},
		{"Full below half the watermark", defaults, OK, gib - 1, 10 * gib, Full},
		{"pending writes exceed free space", defaults, OK, -gib, 10 * gib, Full},
		{"stays Low at the watermark", defaults, Low, 2 * gib, 10 * gib, Low},
		{"leaves Low 25 percent above the watermark", defaults, Low, 2*gib + gib/2, 10 * gib, OK},
		{"stays Full at half the watermark", defaults, Full, gib, 10 * gib, Full},
		{"full becomes low", defaults, Full, gib + gib/4, 10 * gib, Low},
		{"full becomes OK", defaults, Full, 3 * gib, 10 * gib, OK},
		{"unknown size", defaults, Low, 0, 0, OK},
		{"watermarks disabled", Watermarks{}, Full, 0, 10 * gib, OK},
		{"bytes alone", Watermarks{FreeBytes: gib}, OK, gib - 1, 1000 * gib, Low},
		{"percent alone", Watermarks{FreePercent: 10}, OK, 9, 100, Low},
	} {
		if got := c.marks.NextLevel(c.before, c.free, c.total); got != c.want {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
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
		if at != level || changes != 1 {
			t.Errorf("around %d bytes: %v after %d changes, want %v after one", mark, at, changes, level)
		}
	}
}
