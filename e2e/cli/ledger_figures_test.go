//go:build diagnosis

package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

// printout is one JSON value that a command printed.
type printout struct {
	command string
	value   any
	at      period // from the start of the command until the value was read
}

// observe runs the binary as a user and returns its JSON values. It is safe for concurrent use.
// During an outage, a command may fail instead of printing figures.
func (l *ledger) observe(user, line string) (all []printout) {
	timeout := polltest.HangTimeout
	if l.stopped != 0 {
		timeout = outageTimeout
	}
	binary, _ := cluster.Binary() // The nodes have started, so it exists.
	command := exec.CommandContext(l.t.Context(), binary, append(splitArgs(line),
		"--format=json", "--timeout="+timeout.String(), "--brokers="+strings.Join(l.cluster.Seeds(), ","),
		"-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN",
		"-X", "sasl.username="+user, "-X", "sasl.password="+ledgerPassword)...)

	var stderr strings.Builder
	command.Stderr = &stderr
	stdout, err := command.StdoutPipe()
	begin := time.Now()
	if err := errors.Join(err, command.Start()); err != nil {
		l.t.Errorf("troupe %s: %v", line, err)
		return nil
	}

	for decoder := json.NewDecoder(stdout); err == nil; {
		var value any
		if err = decoder.Decode(&value); err == nil {
			all = append(all, printout{command: line + " as " + user, value: value, at: periodSince(begin)})
		}
	}

	exitErr := command.Wait()
	isBrief := strings.HasPrefix(line, "topic ") || strings.HasPrefix(line, "group ")
	if isBrief && l.stopped == 0 {
		l.record(func() { l.delay = max(l.delay, time.Since(begin)) })
	}
	if !errors.Is(err, io.EOF) || (exitErr != nil && l.stopped == 0) {
		l.t.Errorf("%s: troupe %s: %v, %v: %s", l.stage, line, err, exitErr, &stderr)
	}
	return all
}

// outageTimeout ends a command that waits for a partition of the stopped node.
const outageTimeout = 3 * time.Second

// figures is a JSON object whose fields are removed as they are checked.
type figures struct {
	l      *ledger
	path   string
	at     period
	fields map[string]any
}

// check passes each object of a printout to compare, and then reports the figures that remain. The
// background clients finish their requests first, so that the ledger has all earlier operations.
func (l *ledger) check(p printout, compare func(figures)) {
	l.operations.Lock()
	defer l.operations.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()

	root := figures{l: l, path: p.command, at: p.at, fields: map[string]any{"": p.value}}
	if _, isList := p.value.([]any); !isList {
		root.fields[""] = []any{p.value}
	}
	root.each("", compare)
}

// each calls compare for the objects of a list.
func (f figures) each(name string, compare func(figures)) {
	list, _ := f.take(name).([]any)
	for _, element := range list {
		child := figures{l: f.l, path: strings.TrimSpace(f.path + " " + name), at: f.at, fields: element.(map[string]any)}
		for _, key := range []string{"group", "client_id", "topic", "partition", "code"} {
			if id, ok := child.fields[key]; ok && id != "" {
				child.path += fmt.Sprintf(" [%v]", id)
			}
		}

		compare(child)
		for _, name := range slices.Sorted(maps.Keys(child.fields)) {
			if value := child.fields[name]; isFigure(value) {
				child.errorf(name, "got %v, which the test neither checks nor exempts", value)
			}
		}
	}
}

// isFigure reports whether a JSON value is or contains a number, a time, a duration or null.
func isFigure(value any) bool {
	switch value := value.(type) {
	case string:
		_, isTime := parseFigure(value)
		return isTime
	case []any:
		return slices.ContainsFunc(value, isFigure)
	case map[string]any:
		return slices.ContainsFunc(slices.Collect(maps.Values(value)), isFigure)
	case bool:
		return false
	}
	return true
}

// parseFigure converts a number, or a time or duration to seconds.
func parseFigure(value any) (float64, bool) {
	text, isText := value.(string)
	if !isText {
		n, ok := value.(float64)
		return n, ok
	}

	if at, err := time.Parse(time.RFC3339, text); err == nil {
		return float64(at.UnixMilli()) / 1000, true
	}
	if d, err := time.ParseDuration(text); err == nil {
		return d.Seconds(), true
	}
	var n float64
	return n, json.Unmarshal([]byte(text), &n) == nil
}

func (f figures) take(name string) any {
	defer delete(f.fields, name)
	return f.fields[name]
}

func (f figures) text(name string) string {
	text, _ := f.take(name).(string)
	return text
}

// expect checks that a figure is within want, or unknown.
func (f figures) expect(name string, want bounds) {
	value := f.take(name)
	if value == nil || value == "" {
		f.unknown(name)
		return
	}

	f.l.checked++
	if got, ok := parseFigure(value); !ok || !want.contains(got) {
		f.errorf(name, "got %v (%.12g), want %s", value, got, want)
	}
}

// expectNone checks that a figure is null or empty, because the ledger has no such value.
func (f figures) expectNone(name string) {
	if value := f.take(name); value != nil && value != "" {
		f.errorf(name, "got %v, want none", value)
	}
}

// exempt accepts any value of the fields. The reason is for the reader.
func (f figures) exempt(_ string, names ...string) {
	for _, name := range names {
		delete(f.fields, name)
	}
}

// unknown records a figure that is missing or marked as partial.
func (f figures) unknown(name string) { f.l.unknown = append(f.l.unknown, f.path+": "+name) }

func (f figures) errorf(name, format string, args ...any) {
	f.l.t.Errorf("%s: %s: %s: %s", f.l.stage, f.path, name, fmt.Sprintf(format, args...))
}
