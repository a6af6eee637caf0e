package troupetest

import (
	"strings"
	"sync"
)

// So many lines of a log are kept for the artifacts of a test, and so many are shown in its output.
const (
	keptLines  = 10_000
	shownLines = 100
)

// tail keeps the last lines written to it, a line a write, as slog does it.
type tail struct {
	mu    sync.Mutex
	lines []string
}

// Write implements io.Writer.
func (l *tail) Write(b []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == keptLines {
		l.lines = l.lines[1:]
	}
	l.lines = append(l.lines, string(b))
	return len(b), nil
}

// last are the newest lines, at most n.
func (l *tail) last(n int) string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return strings.Join(l.lines[max(len(l.lines)-n, 0):], "")
}
