package objstore

import (
	"context"
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

// slowFile transfers its data during Sync, as a network file system does.
type slowFile struct{ bytesPerSecond, unsynced int }

func (f *slowFile) Write(b []byte) (int, error) {
	f.unsynced += len(b)
	return len(b), nil
}

func (f *slowFile) Sync() error {
	transferTime := time.Duration(f.unsynced) * time.Second / time.Duration(f.bytesPerSecond)
	ctx, cancel := context.WithTimeout(context.Background(), transferTime)
	defer cancel()
	<-ctx.Done()

	f.unsynced = 0
	return nil
}

func TestWriteSyncedAdaptsStepsToRate(t *testing.T) {
	const kib = 1 << 10
	for bytesPerSecond, want := range map[int][]int{
		64 * kib:      slices.Repeat([]int{256 * kib}, 16),
		256 * kib:     {256 * kib, 1024 * kib, 1024 * kib, 1024 * kib, 768 * kib},
		100_000 * kib: {256 * kib, 1024 * kib, 2816 * kib},
	} {
		synctest.Test(t, func(t *testing.T) {
			var steps []int
			ctx := WithProgress(t.Context(), func(bytes int) { steps = append(steps, bytes) })

			if err := writeSynced(ctx, &slowFile{bytesPerSecond: bytesPerSecond}, make([]byte, 4096*kib)); err != nil {
				t.Fatal(err)
			}

			if !slices.Equal(steps, want) {
				t.Errorf("at %d bytes/s: got steps %v, want %v", bytesPerSecond, steps, want)
			}
		})
	}
}

func TestDirectoryReportsProgressToAllCallers(t *testing.T) {
	b, err := Open(t.Context(), FileURL(t.TempDir()))
	if err != nil {
		t.Fatal(err)
	}
	var outer, inner []int
	record := func(ctx context.Context, steps *[]int) context.Context {
		return WithProgress(ctx, func(bytes int) { *steps = append(*steps, bytes) })
	}
	ctx := record(record(t.Context(), &outer), &inner)

	if err := b.Put(ctx, "key", make([]byte, maxStepBytes+1)); err != nil {
		t.Fatal(err)
	}
	if _, err := b.Get(ctx, "key", 0, -1); err != nil {
		t.Fatal(err)
	}

	want := []int{maxStepBytes, 1, maxStepBytes, 1}
	if !slices.Equal(inner, want) {
		t.Errorf("the inner context got steps %v, want %v", inner, want)
	}
	if !slices.Equal(outer, want) {
		t.Errorf("the outer context got steps %v, want %v", outer, want)
	}
}
