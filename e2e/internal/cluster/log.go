package cluster

import (
	"bufio"
	"bytes"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// Tail returns the last lines of the node's log.
func (n *Node) Tail(lines int) string {
	text, err := os.ReadFile(n.Log())
	if err != nil {
		return err.Error()
	}
	all := strings.Split(strings.TrimRight(string(text), "\n"), "\n")
	return strings.Join(all[max(0, len(all)-lines):], "\n")
}

// LogMatches reports whether any log line matches pattern.
func (n *Node) LogMatches(pattern *regexp.Regexp) (matched bool) {
	n.forEachLogLine(func(_ int, line []byte) bool {
		matched = pattern.Match(line)
		return !matched
	})
	return matched
}

// WaitForLog waits until a log line matches the regular expression, and fails t after a timeout. Nodes log
// asynchronously, so a message can follow the response to its request, and Kill can discard it.
func (n *Node) WaitForLog(t testing.TB, pattern string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	polltest.Until(t, fmt.Sprintf("node %d logs %s", n.ID, pattern), func() bool { return n.LogMatches(want) })
}

// LastLogMatch returns the submatches of the last matching log line, or nil.
func (n *Node) LastLogMatch(pattern *regexp.Regexp) (found []string) {
	n.forEachLogLine(func(_ int, line []byte) bool {
		if m := pattern.FindStringSubmatch(string(line)); m != nil {
			found = m
		}
		return true
	})
	return found
}

// crashPattern matches crash output from the Go runtime and the race detector, and logged panics.
var crashPattern = regexp.MustCompile(
	`^(panic: |fatal error: |goroutine \d+ .*\[running|WARNING: DATA RACE|SIGSEGV|.* panicked\b|.*panic while )`)

// findCrashLines returns up to five log lines that indicate a crash. It ignores output after
// ExpectCrash, because a memory-mapped write to a removed disk raises a signal.
func (n *Node) findCrashLines() (found []string) {
	crashExpected := false
	n.forEachLogLine(func(at int, line []byte) bool {
		switch {
		case bytes.HasPrefix(line, []byte(startMarker)):
			crashExpected = false
		case bytes.HasPrefix(line, []byte(crashExpectedMarker)):
			crashExpected = true
		case !crashExpected && crashPattern.Match(line):
			found = append(found, fmt.Sprintf("%s:%d: %.300s", n.Log(), at, line))
		}
		return len(found) < 5
	})
	return found
}

// Prefixes of the lines that the harness writes to a node's log on Start and on ExpectCrash.
const (
	startMarker         = "--- "
	crashExpectedMarker = "*** crash expected"
)

// forEachLogLine calls f with each log line and its 1-based number until f returns false.
func (n *Node) forEachLogLine(f func(at int, line []byte) bool) {
	log, err := os.Open(n.Log())
	if err != nil {
		return
	}
	defer log.Close()

	lines := bufio.NewScanner(log)
	lines.Buffer(nil, 16<<20)
	for at := 1; lines.Scan(); at++ {
		if !f(at, lines.Bytes()) {
			return
		}
	}
}
