package troupetest

import (
	"strings"
	"sync"
)

// Maximum log lines in test artifacts and in test output.
const (
	maxRetainedLines = 10_000
	maxPrintedLines  = 100
)

// logTail retains the most recent log lines. Each Write counts as one line, which matches slog's
// behavior.
type logTail struct {
	mu    sync.Mutex
	lines []string
}

// Write implements io.Writer.
func (l *logTail) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == maxRetainedLines {
		l.lines = l.lines[1:]
	}
	l.lines = append(l.lines, string(b))
	return len(b), nil
}

// lastLines returns up to n of the most recent lines.
func (l *logTail) lastLines(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(len(l.lines)-n, 0):], "")
}
