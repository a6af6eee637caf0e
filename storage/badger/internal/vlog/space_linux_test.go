package vlog

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/iosched"
)

const fileBytes = 1 << 20

// fixture is a value log whose files contain no zeros. Files 1 to old predate Open.
type fixture struct {
	*Space
	t        *testing.T
	now      time.Time
	punches  int
	punchErr error
}

func newFixture(t *testing.T, old, total uint32) *fixture {
	f, dir := &fixture{t: t, now: time.Now()}, t.TempDir()
	punchHole = func(file *os.File, offset, n int64) error {
		f.punches++
		if f.punchErr != nil {
			return f.punchErr
		}
		return files.PunchHole(file, offset, n)
	}
	t.Cleanup(func() { punchHole = files.PunchHole })

	remove := func(number uint32) error { return os.Remove(f.path(number)) }
	for n := range total {
		err := os.WriteFile(files.ValueLogPath(dir, n+1), bytes.Repeat([]byte{1}, fileBytes), 0o600)
		if err == nil && n == old {
			f.Space, err = Open(Options{Dir: dir, FileBytes: fileBytes, MaxFiles: 12, Version: 5, Remove: remove})
		}
		f.check(err)
	}
	return f
}

func (f *fixture) check(err error) {
	f.t.Helper()
	if err != nil {
		f.t.Fatal(err)
	}
}

func (f *fixture) release(file, from, to uint32) { f.Release([]Value{{file, Range{from, to}, 6}}) }

// freeAfter advances the clock, calls Free and checks the number of punched holes.
func (f *fixture) freeAfter(d time.Duration, holes int) {
	f.t.Helper()
	f.now, f.punches = f.now.Add(d), 0
	f.check(f.Free(f.t.Context(), f.now, false))
	if f.punches != holes {
		f.t.Fatalf("punched %d holes, want %d", f.punches, holes)
	}
}

func (f *fixture) erase() map[uint32][]Range {
	f.punches = 0
	erased, err := f.Erase(f.t.Context(), f.now)
	f.check(err)
	return erased
}

// checkZeros checks that exactly the given ranges of a file have changed.
func (f *fixture) checkZeros(file uint32, ranges ...Range) {
	f.t.Helper()
	want := bytes.Repeat([]byte{1}, fileBytes)
	for _, r := range ranges {
		clear(want[r.From:r.To])
	}
	got, err := os.ReadFile(f.path(file))
	f.check(err)
	if !bytes.Equal(got, want) {
		f.t.Fatalf("file %d has %d zeros, want %d in the ranges %v",
			file, bytes.Count(got, []byte{0}), bytes.Count(want, []byte{0}), ranges)
	}
}

func TestFreeDeletesOnlySealedFilesWithoutLiveBytes(t *testing.T) {
	f := newFixture(t, 0, 3)
	f.release(1, headerBytes, fileBytes)
	f.release(3, headerBytes, fileBytes)
	f.release(2, headerBytes, 1000)
	f.release(2, headerBytes, 1000) // must not count twice
	f.release(2, 1001, fileBytes)

	f.check(f.Free(t.Context(), f.now, false))
	if lengths := files.ValueLogs(f.options.Dir); len(lengths) != 2 {
		t.Errorf("got files %v, want only file 1 to be deleted", lengths)
	}
	if got := f.Reclaimed(); got < fileBytes {
		t.Errorf("reclaimed %d bytes, want at least %d", got, fileBytes)
	}

	f.erase()
	f.checkZeros(2, Range{headerBytes, 1000}, Range{1001, fileBytes})
	f.checkZeros(3)
}

func TestFreeDelaysHoles(t *testing.T) {
	f := newFixture(t, 0, 4)

	// A hole is punched after the quiet period, and covers only whole pages.
	f.release(1, 100, 20*pageBytes+100)
	f.freeAfter(0, 0)
	f.freeAfter(QuietPeriod-1, 0)
	f.freeAfter(1, 1)
	f.checkZeros(1, Range{pageBytes, 20 * pageBytes})

	// Continuous releases delay a hole by at most maxPunchDelay.
	f.release(1, 100_000, 200_000)
	for i := range uint32(maxPunchDelay / time.Second) { // the file never becomes quiet
		f.freeAfter(time.Second, 0)
		f.release(1, 200_000+i, 200_001+i)
	}
	f.freeAfter(time.Second, 1)

	// Too many unfreed bytes end the delay.
	f.release(2, 100, 900_000)
	f.freeAfter(0, 0)
	f.release(3, 100, 800_000) // exceeds the limit of unfreed bytes
	f.freeAfter(0, 1)
	f.checkZeros(3)
}

func TestEraseZeroesExactlyTheReleasedBytes(t *testing.T) {
	for _, punchErr := range []error{nil, errors.ErrUnsupported} {
		f := newFixture(t, 0, 2)
		random := rand.New(rand.NewPCG(1, 2))
		f.punchErr = punchErr
		var dead []Range
		for range 5 {
			for range 30 {
				from := headerBytes + random.Uint32N(fileBytes-20_000)
				dead = append(dead, Range{from, from + 1 + random.Uint32N(10_000)})
				f.release(1, from, dead[len(dead)-1].To)
			}

			f.check(f.Free(t.Context(), f.now, true))
			f.erase()
			f.checkZeros(1, dead...)
		}
	}
}

func TestEraseAccessesOnlyChangedGaps(t *testing.T) {
	f := newFixture(t, 0, 2)
	for i := range uint32(50) {
		f.release(1, 1000*i+500, 1000*i+1000)
	}
	f.erase()

	f.release(1, 90_000, 91_000)
	erased := f.erase()
	if f.punches != 1 {
		t.Errorf("the second pass erased %d ranges, want 1", f.punches)
	}

	// One gap grows before a restart.
	live, _ := complement(erased[1], fileBytes)
	live[1].From += 100
	f = newFixture(t, 1, 2)
	f.Load(map[uint32][]Range{1: live}, erased)
	f.ReleaseUnreferenced()
	f.erase()
	f.checkZeros(1, Range{500, 1100})
}

func TestUnreferencedRangesRemainUntilReleased(t *testing.T) {
	f := newFixture(t, 2, 3)
	f.release(1, 100, 200)
	f.Load(map[uint32][]Range{1: {{200, 300}, {100, 200}}}, nil)

	f.freeAfter(time.Hour, 0)
	f.erase()
	f.checkZeros(1, Range{100, 200})
	f.checkZeros(2)

	f.ReleaseUnreferenced()
	f.erase()
	f.checkZeros(1, Range{headerBytes, 200}, Range{300, fileBytes})
}

// If the newest file is lost, Badger reuses its number while keys still refer to it.
func TestKeysOfLostFileReleaseNoLiveValue(t *testing.T) {
	f := newFixture(t, 1, 3)
	f.Load(map[uint32][]Range{1: {{headerBytes, 300}, {300, 400}, {300, 400}, {350, fileBytes}}}, nil)
	f.ReleaseUnreferenced()

	f.release(1, 300, 400)
	f.release(1, 350, fileBytes)
	f.Release([]Value{{2, Range{headerBytes, fileBytes}, f.options.Version}})

	f.erase()
	f.checkZeros(1, Range{400, fileBytes})
	f.checkZeros(2)
}

func TestNextSparseSelectsOnlyWastefulFiles(t *testing.T) {
	for name, c := range map[string]struct {
		files, live uint32
		punchErr    error
		want        bool
	}{
		"few nearly empty files":     {files: maxSparseFiles, live: 1000, want: false},
		"many nearly empty files":    {files: maxSparseFiles + 1, live: 1000, want: true},
		"half-empty files":           {files: 12, live: 400_000, want: false},
		"too many half-empty files":  {files: 13, live: 400_000, want: true},
		"too many mostly live files": {files: 13, live: 600_000, want: false},
		"half-empty file, no holes":  {files: 1, live: 400_000, punchErr: errors.ErrUnsupported, want: true},
		"mostly live file, no holes": {
			files:    1,
			live:     600_000,
			punchErr: errors.ErrUnsupported,
			want:     false,
		},
	} {
		f := newFixture(t, 0, c.files+1)
		f.punchErr = c.punchErr

		for n := range c.files {
			f.release(n+1, c.live+n, fileBytes)
		}
		f.check(f.Free(t.Context(), f.now, true))

		if _, live := f.NextSparse(f.now); live != nil {
			t.Errorf("%s: selected a file whose values are still dying", name)
		}

		_, live := f.NextSparse(f.now.Add(QuietPeriod))
		if got := live != nil; got != c.want {
			t.Errorf("%s: file selected = %v, want %v", name, got, c.want)
		}
		if want := []Range{{headerBytes, c.live}}; c.want && !slices.Equal(live, want) {
			t.Errorf("%s: live ranges = %v, want %v", name, live, want)
		}
	}
}

func TestLargeRangesAreFreedInSteps(t *testing.T) {
	const length = 2 * iosched.FreeStepBytes
	f := newFixture(t, 0, 3)
	f.options.Pacer = new(iosched.FreePacer)
	for n := range uint32(2) {
		f.check(os.WriteFile(f.path(n+1), bytes.Repeat([]byte{1}, length), 0o600))
	}

	f.release(1, headerBytes, length)
	f.freeAfter(0, 2)
	if _, err := os.Stat(f.path(1)); !os.IsNotExist(err) {
		t.Errorf("the dead file was not deleted: %v", err)
	}

	f.release(2, 100, length)
	f.freeAfter(0, 2)

	f.erase()
	data, err := os.ReadFile(f.path(2))
	f.check(err)
	if f.punches != 2 {
		t.Errorf("erasure steps = %v, want 2", f.punches)
	}
	if got := bytes.Count(data, []byte{1}); got != 100 {
		t.Errorf("bytes left after the erasure = %v, want 100", got)
	}
}

// A copy by a tool without support for sparse files has zeros in place of the holes.
func TestLoadFreesErasedRangesThatAreAllocatedAgain(t *testing.T) {
	for name, c := range map[string]struct {
		filled  bool
		punches int
	}{
		"sparse": {filled: false, punches: 0},
		"filled": {filled: true, punches: 1},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFixture(t, 0, 2)
			f.release(1, 1000, fileBytes)
			erased := f.erase()
			if c.filled {
				data, err := os.ReadFile(f.path(1))
				f.check(err)
				f.check(os.WriteFile(f.path(1), data, 0o600))
			}

			reopened, err := Open(f.options)
			f.check(err)
			f.Space = reopened
			f.Load(map[uint32][]Range{1: {{From: headerBytes, To: 1000}}}, erased)
			f.ReleaseUnreferenced()

			f.freeAfter(0, 0)
			f.freeAfter(QuietPeriod, c.punches)
			f.checkZeros(1, Range{From: 1000, To: fileBytes})
			if got := files.AllocatedBytes(f.path(1)); got > minPunchBytes {
				t.Errorf("the file has %d allocated bytes, want at most %d", got, minPunchBytes)
			}
		})
	}
}
