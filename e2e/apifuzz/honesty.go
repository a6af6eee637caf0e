package apifuzz

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
)

// honesty counts honest requests. A run in which they are refused shows nothing: its hostile ones
// are refused for the same reason, and not for their extremes.
type honesty struct {
	mu      sync.Mutex
	asked   int
	refused map[string]int // by what was asked and why it was refused
}

func (h *honesty) note(s shape, err error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.asked++
	if err == nil {
		return
	}
	if h.refused == nil {
		h.refused = make(map[string]int)
	}
	h.refused[fmt.Sprintf("%s%s: %v", s.key.Name(), s.way, err)]++
}

// refusals are how many were refused.
func (h *honesty) refusals() (n int) {
	for _, times := range h.refused {
		n += times
	}
	return n
}

// most are how many reasons are told.
const most = 20

func (h *honesty) String() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	text := fmt.Sprintf("%d honest requests, %d refused", h.asked, h.refusals())
	reasons := slices.SortedFunc(maps.Keys(h.refused), func(a, b string) int {
		return cmp.Or(cmp.Compare(h.refused[b], h.refused[a]), strings.Compare(a, b))
	})
	for _, why := range reasons[:min(most, len(reasons))] {
		text += fmt.Sprintf("\n  %d times %s", h.refused[why], why)
	}
	return text
}

// enough is an error if too few were carried out.
func (h *honesty) enough() error {
	h.mu.Lock()
	asked, refused := h.asked, h.refusals()
	h.mu.Unlock()
	if refused > 10 && refused > asked/2 {
		return fmt.Errorf("hostile requests are refused for other reasons than their extremes: %s", h)
	}
	return nil
}
