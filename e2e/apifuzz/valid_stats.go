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

func (h *validRequestStats) record(s requestShape, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.total++
	if err == nil {
		return
	}
	if h.rejected == nil {
		h.rejected = make(map[string]int)
	}
	h.rejected[fmt.Sprintf("%s%s: %v", s.key.Name(), s.variant, err)]++
}

// rejectionCount returns the number of rejections. The caller must hold h.mu.
func (h *validRequestStats) rejectionCount() (n int) {
	for _, times := range h.rejected {
		n += times
	}
	return n
}

// maxReportedReasons limits the rejection reasons that String lists.
const maxReportedReasons = 20

func (h *validRequestStats) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	text := fmt.Sprintf("%d valid requests, %d rejected", h.total, h.rejectionCount())
	reasons := slices.SortedFunc(maps.Keys(h.rejected), func(a, b string) int {
		return cmp.Or(cmp.Compare(h.rejected[b], h.rejected[a]), strings.Compare(a, b))
	})
	for _, reason := range reasons[:min(maxReportedReasons, len(reasons))] {
		text += fmt.Sprintf("\n  %d times %s", h.rejected[reason], reason)
	}
	return text
}

// checkRejectionRate returns an error if more than ten and more than half of the valid requests
// were rejected.
func (h *validRequestStats) checkRejectionRate() error {
	h.mu.Lock()
	total, rejected := h.total, h.rejectionCount()
	h.mu.Unlock()
	if rejected > 10 && rejected > total/2 {
		return fmt.Errorf("too many valid requests were rejected for the run to be meaningful: %s", h)
	}
	return nil
}
