package badger

import (
	"fmt"
	"log/slog"
	"sync"
	"time"
)

const (
	progressReportInterval = time.Second // within one step
	progressLogInterval    = 5 * time.Second
)

// openProgress reports the progress of Open to the log and to Options.OnProgress. It is safe for
// concurrent use. A nil value reports nothing.
type openProgress struct {
	log    *slog.Logger
	report func(status string) // may be nil

	mu                   sync.Mutex
	step                 string
	done, total          int64
	reportedAt, loggedAt time.Time
}

func newOpenProgress(log *slog.Logger, report func(string)) *openProgress {
	return &openProgress{log: log, report: report, loggedAt: time.Now()}
}

// startStep reports a step with the given units of work, or 0 if it does not call advance.
func (p *openProgress) startStep(step string, total int64) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	p.step = step
	p.done = 0
	p.total = total
	p.reportLocked()
}

// advance records n completed units of the current step.
func (p *openProgress) advance(n int64) {
	if p == nil {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()

	p.done += n
	if time.Since(p.reportedAt) >= progressReportInterval {
		p.reportLocked()
	}
}

func (p *openProgress) reportLocked() {
	status := p.step
	if p.total > 0 {
		status = fmt.Sprintf("%s (%d%%)", p.step, min(100, 100*p.done/p.total)) // total may be an estimate
	}

	p.reportedAt = time.Now()
	if p.report != nil {
		p.report(status)
	}

	if p.reportedAt.Sub(p.loggedAt) >= progressLogInterval {
		p.loggedAt = p.reportedAt
		p.log.Info("opening the store", "progress", status)
	}
}
