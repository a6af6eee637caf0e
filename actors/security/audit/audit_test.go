package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/storage/storagetest/polltest"
)

func openTestLog(t *testing.T, allowed ...authz.Operation) (*Log, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "audit.log")
	l, err := Open(Options{File: file, Allowed: allowed, Node: 3, Version: "v1", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return l, file
}

func newDecision(host byte, o authz.Operation, allowed bool) Decision {
	return Decision{
		Client: authz.Client{
			Principal: authz.Principal{Type: "User", Name: "alice"},
			Host:      netip.AddrFrom4([4]byte{10, 0, 0, host}),
		},
		ClientID:  "billing",
		Service:   "Kafka",
		API:       "Produce",
		Operation: o,
		Resource:  authz.Resource{Kind: authz.Topic, Name: "orders"},
		Allowed:   allowed,
	}
}

// closeAndReadLines closes l and returns the lines of its file.
func closeAndReadLines(t *testing.T, l *Log, file string) [][]byte {
	t.Helper()
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	lines := bytes.Split(text, []byte("\n"))
	return lines[:len(lines)-1]
}

// External tools parse this format, so it must stay stable.
func TestEventFormat(t *testing.T) {
	l, file := openTestLog(t)
	l.Record(newDecision(1, authz.Write, false))
	line := string(closeAndReadLines(t, l, file)[0])
	at, rest, _ := strings.Cut(line, `"time":`)
	_, rest, _ = strings.Cut(rest, ",")
	const want = `{"category_uid":6,"class_uid":6003,"type_uid":600303,"activity_id":3,"severity_id":1,"status_id":2,` +
		`"actor":{"user":{"name":"User:alice"},"app_name":"billing","authorizations":[{"decision":"denied","policy":{"name":"Write"}}]},` +
		`"api":{"operation":"Produce","service":{"name":"Kafka"}},"src_endpoint":{"ip":"10.0.0.1"},"resources":[{"name":"orders","type":"Topic"}],` +
		`"metadata":{"version":"1.1.0","product":{"name":"Troupe","vendor_name":"Troupe","version":"v1"}},"unmapped":{"node":3}}`
	if got := at + rest; got != want {
		t.Errorf("got\n%s\nwant\n%s", got, want)
	}
}

func TestAllowedOperationsFilter(t *testing.T) {
	for want, choice := range map[int][]authz.Operation{1: nil, 2: {authz.Write}, 3: {authz.All}} {
		l, file := openTestLog(t, choice...)
		for _, d := range []Decision{
			newDecision(1, authz.Write, true), newDecision(1, authz.Read, true), newDecision(1, authz.Read, false),
		} {
			l.Record(d)
		}
		if got := len(closeAndReadLines(t, l, file)); got != want {
			t.Errorf("Allowed = %v: got %d lines, want %d", choice, got, want)
		}
	}
	var none *Log
	none.Record(newDecision(1, authz.Read, false))
	if err := none.Close(); err != nil {
		t.Error(err)
	}
}

// One client's denials do not suppress another's, and dropped events are counted.
func TestRateLimitPerClient(t *testing.T) {
	l, file := openTestLog(t)
	const denials = 100 * maxClientEventsPerSecond
	for range denials {
		l.Record(newDecision(1, authz.Read, false))
	}
	l.Record(newDecision(2, authz.Read, false))
	lines, dropped, others := closeAndReadLines(t, l, file), 0, 0
	for _, line := range lines {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		dropped += e.Unmapped.Dropped
		if e.Source.IP == "10.0.0.2" {
			others++
		}
	}
	if others != 1 || dropped+len(lines) != denials+1 || dropped == 0 {
		t.Errorf("got %d lines, %d dropped and %d from the other client; want all events accounted for "+
			"and 1 from the other client", len(lines), dropped, others)
	}
}

// Log rotation renames the file, and the next event recreates it.
func TestFileRecreatedAfterRotation(t *testing.T) {
	l, file := openTestLog(t)
	hasData := func(name string) bool {
		info, err := os.Stat(name)
		return err == nil && info.Size() > 0
	}
	await := func(name string) { polltest.Until(t, name+" has data", func() bool { return hasData(name) }) }
	l.Record(newDecision(1, authz.Read, false))
	await(file)
	if err := os.Rename(file, file+".1"); err != nil {
		t.Fatal(err)
	}
	l.Record(newDecision(1, authz.Read, false))
	if lines := closeAndReadLines(t, l, file); len(lines) != 1 {
		t.Errorf("got %d lines, want 1", len(lines))
	}
}

// Events go to the rotated file while the new file cannot be created.
func TestRotatedFileUsedUntilReopenSucceeds(t *testing.T) {
	l, file := openTestLog(t)
	moved := file + ".1"
	await := func(lines int) {
		polltest.Until(t, "the moved file has all lines", func() bool {
			text, _ := os.ReadFile(moved)
			return bytes.Count(text, []byte("\n")) == lines
		})
	}
	if err := errors.Join(os.Rename(file, moved), os.Mkdir(file, 0o700)); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		l.Record(newDecision(1, authz.Read, false))
		await(i + 1)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	l.Record(newDecision(1, authz.Read, false))
	if lines := closeAndReadLines(t, l, file); len(lines) != 1 {
		t.Errorf("got %d lines in the new file, want 1", len(lines))
	}
}

func TestParseOperations(t *testing.T) {
	if got, err := ParseOperations("write, AlterConfigs,"); err != nil || len(got) != 2 || got[0] != authz.Write ||
		got[1] != authz.AlterConfigs {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := ParseOperations("produce"); err == nil {
		t.Error("unknown operation produce was accepted")
	}
}

// Client-controlled names must not exhaust memory or disk space.
func TestNamesTruncated(t *testing.T) {
	l, file := openTestLog(t)
	d, long := newDecision(1, authz.Read, false), strings.Repeat("x", 1<<20)
	d.ClientID, d.API, d.Resource.Name, d.Client.Principal.Name = long, long, long, long
	l.Record(d)
	if lines := closeAndReadLines(t, l, file); len(lines) != 1 || len(lines[0]) > 2000 {
		t.Errorf("got %d lines, the first of %d bytes; want 1 line of at most 2000 bytes", len(lines), len(lines[0]))
	}
}

func TestExemptChangesAreNotRateLimited(t *testing.T) {
	l, file := openTestLog(t, authz.AlterConfigs)
	d := newDecision(1, authz.AlterConfigs, true)
	d.IsExempt = true
	d.Change = &Change{Settings: []configdef.Change{{Name: "retention.ms", New: new("1")}}, IsUnconfirmed: true}
	const count = 10 * maxClientEventsPerSecond
	for range count {
		l.Record(d)
	}

	lines := closeAndReadLines(t, l, file)
	if len(lines) != count {
		t.Fatalf("got %d events, want %d", len(lines), count)
	}
	for _, want := range []string{`"changes":[{"name":"retention.ms","old":null,"new":"1"}]`, `"status_id":0`} {
		if !bytes.Contains(lines[0], []byte(want)) {
			t.Errorf("got %s, want %s", lines[0], want)
		}
	}
}

func TestRoutineChangesAreExemptUntilRepeated(t *testing.T) {
	l, _ := openTestLog(t)
	defer l.Close()
	now := time.Now()
	countExempt := func(user string, groups, rounds int) (n int) {
		d := newDecision(1, authz.Alter, true)
		d.Client.Principal.Name, d.IsExempt = user, true
		for i := range groups * rounds {
			group := authz.Resource{Kind: authz.Group, Name: strconv.Itoa(i % groups)}
			d.Change = &Change{Resources: []authz.Resource{group}, IsRoutine: true}
			if l.claimExemption(d, now) {
				n++
			}
		}
		return n
	}

	for _, c := range []struct {
		user                 string
		groups, rounds, want int
	}{
		{"reconnecting", 1, 1000, maxExemptPerResource},
		{"large", 6000, 4, maxExemptPerPrincipal},
		{"admin", 200, 2, 400},
	} {
		if got := countExempt(c.user, c.groups, c.rounds); got != c.want {
			t.Errorf("%s: got %d exempt changes, want %d", c.user, got, c.want)
		}
	}
}
