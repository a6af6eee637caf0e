package iosched

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// simulateIO blocks for d of synctest's fake time.
func simulateIO(t *testing.T, d time.Duration) error {
	select {
	case <-time.After(d):
		return nil
	case <-t.Context().Done():
		return t.Context().Err()
	}
}

func TestFreePacerStepsAndPauses(t *testing.T) {
	const mib, punchTime = 1 << 20, 10 * time.Millisecond
	for name, c := range map[string]struct {
		writtenPerStep int64
		lowSpace       bool
		wantEnds       []int64
		wantTime       time.Duration
	}{
		"idle store":  {wantEnds: []int64{4 * mib, 8 * mib, 12 * mib, 15 * mib}, wantTime: 6 * punchTime},
		"fast writer": {writtenPerStep: 8 * mib, wantEnds: []int64{4 * mib, 15 * mib}, wantTime: 3 * punchTime},
		"low space":   {lowSpace: true, wantEnds: []int64{15 * mib}, wantTime: punchTime},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := FreePacer{LowSpace: func() bool { return c.lowSpace }}
			start, next := time.Now(), int64(20)

			var ends []int64
			err := p.Free(t.Context(), next, 15*mib, func(offset, n int64) error {
				if offset != next {
					t.Errorf("%s: a step starts at %d, want %d", name, offset, next)
				}
				next = offset + n
				ends = append(ends, next)
				p.RecordWrite(c.writtenPerStep)
				return simulateIO(t, punchTime)
			})

			if err != nil {
				t.Errorf("%s: Free: %v", name, err)
			}
			if !slices.Equal(ends, c.wantEnds) {
				t.Errorf("%s: the steps end at %v, want %v", name, ends, c.wantEnds)
			}
			if took := time.Since(start); took != c.wantTime {
				t.Errorf("%s: Free took %v, want %v", name, took, c.wantTime)
			}
		})
	}
}

func TestFreePacerCancelsPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Minute + time.Second
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()

		start := time.Now()
		err := new(FreePacer).Free(ctx, 0, 2*FreeStepBytes, func(_, _ int64) error {
			return simulateIO(t, time.Minute)
		})
		if !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got error %v, want %v", err, context.DeadlineExceeded)
		}
		if took := time.Since(start); took != timeout {
			t.Errorf("Free returned after %v, want %v", took, timeout)
		}
	})
}
