package apifuzz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// validRequestStats counts the outcomes of unmutated requests. If they are rejected, mutated
// requests fail for the same reason and the run provides no coverage.
type validRequestStats struct {
	mu       sync.Mutex
	total    int
	rejected map[string]int // keyed by request and error
}

func (v *validRequestStats) record(s requestShape, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	v.total++
	if err == nil {
		return
	}

	if v.rejected == nil {
		v.rejected = make(map[string]int)
	}
	v.rejected[fmt.Sprintf("%s%s: %v", s.key.Name(), s.variant, err)]++
}

// rejectionCount returns the number of rejections. The caller must hold v.mu.
func (v *validRequestStats) rejectionCount() (n int) {
	for _, times := range v.rejected {
		n += times
	}
	return n
}

// maxReportedReasons limits the rejection reasons that String lists.
const maxReportedReasons = 20

func (v *validRequestStats) String() string {
	v.mu.Lock()
	defer v.mu.Unlock()

	text := fmt.Sprintf("%d valid requests, %d rejected", v.total, v.rejectionCount())
	reasons := slices.SortedFunc(maps.Keys(v.rejected), func(a, b string) int {
		return cmp.Or(cmp.Compare(v.rejected[b], v.rejected[a]), strings.Compare(a, b))
	})
	for _, reason := range reasons[:min(maxReportedReasons, len(reasons))] {
		text += fmt.Sprintf("\n  %d times %s", v.rejected[reason], reason)
	}
	return text
}

// checkRejectionRate returns an error if more than ten and more than half of the valid requests
// were rejected.
func (v *validRequestStats) checkRejectionRate() error {
	v.mu.Lock()
	total, rejected := v.total, v.rejectionCount()
	v.mu.Unlock()

	// Formatting v calls String, which locks the mutex, so it must be released by now.
	if rejected > 10 && rejected > total/2 {
		return fmt.Errorf("too many valid requests were rejected for the run to be meaningful: %s", v)
	}
	return nil
}
