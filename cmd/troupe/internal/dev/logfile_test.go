package dev

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestNodeLogsGoToRotatedFile(t *testing.T) {
	var terminal strings.Builder
	l := logMux{w: &terminal, color: true, file: filepath.Join(t.TempDir(), "new", "nodes.log")}
	l.printNodeLine(1, "first")
	if err := os.Truncate(l.file, maxLogBytes); err != nil {
		t.Fatal(err)
	}
	l.printNodeLine(2, "second")
	if got, err := os.ReadFile(l.file); string(got) != "node-2 second\n" || terminal.Len() > 0 {
		t.Errorf("got file %.40q (%v) and output %q, want the second line and no output", got, err, terminal.String())
	}
	l.file = filepath.Join(l.file, "unwritable")
	if l.printNodeLine(3, "third"); !strings.Contains(terminal.String(), "third") {
		t.Errorf("got output %q, want the line that could not be written to the file", terminal.String())
	}
}
