package replica

import (
	"slices"
	"testing"
)

func TestDownloadsShareTheBudget(t *testing.T) {
	budget := &DownloadBudget{Bytes: 8}
	a, b := downloadShare{budget: budget}, downloadShare{budget: budget}
	got := []int64{a.update(true), b.update(true), a.update(true), a.update(false), a.update(false), b.update(true)}
	if want := []int64{8, 4, 4, 0, 0, 8}; !slices.Equal(got, want) {
		t.Errorf("got windows %v, want %v", got, want)
	}
}
