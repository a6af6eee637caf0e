package audit

import (
	"bytes"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/security/authz"
)

func opened(t *testing.T, allowed ...authz.Operation) (*Log, string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "audit.log")
	l, err := Open(Options{File: file, Allowed: allowed, Node: 3, Version: "v1", Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	return l, file
}

func decision(host byte, o authz.Operation, allowed bool) Decision {
	return Decision{
		Client:   authz.Client{Principal: authz.Principal{Type: "User", Name: "alice"}, Host: netip.AddrFrom4([4]byte{10, 0, 0, host})},
		ClientID: "billing", Service: "Kafka", API: "Produce", Operation: o, Resource: authz.Resource{Kind: authz.Topic, Name: "orders"}, Allowed: allowed,
	}
}

// read are the lines of a log that is closed.
func read(t *testing.T, l *Log, file string) [][]byte {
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

// A line is as the schema has it, and does not change by chance: others read it.
func TestALine(t *testing.T) {
	l, file := opened(t)
	l.Note(decision(1, authz.Write, false))
	line := string(read(t, l, file)[0])
	at, rest, _ := strings.Cut(line, `"time":`)
	_, rest, _ = strings.Cut(rest, ",")
	const want = `{"category_uid":6,"class_uid":6003,"type_uid":600303,"activity_id":3,"severity_id":1,"status_id":2,` +
		`"actor":{"user":{"name":"User:alice"},"app_name":"billing","authorizations":[{"decision":"denied","policy":{"name":"Write"}}]},` +
		`"api":{"operation":"Produce","service":{"name":"Kafka"}},"src_endpoint":{"ip":"10.0.0.1"},"resources":[{"name":"orders","type":"Topic"}],` +
		`"metadata":{"version":"1.1.0","product":{"name":"Troupe","vendor_name":"Troupe","version":"v1"}},"unmapped":{"node":3}}`
	if got := at + rest; got != want {
		t.Errorf("the line is\n%s\nwant\n%s", got, want)
	}
}

func TestWhatIsAllowedIsWrittenByChoice(t *testing.T) {
	for want, choice := range map[int][]authz.Operation{1: nil, 2: {authz.Write}, 3: {authz.All}} {
		l, file := opened(t, choice...)
		for _, d := range []Decision{decision(1, authz.Write, true), decision(1, authz.Read, true), decision(1, authz.Read, false)} {
			l.Note(d)
		}
		if got := len(read(t, l, file)); got != want {
			t.Errorf("with %v there are %d lines, want %d", choice, got, want)
		}
	}
	var none *Log
	none.Note(decision(1, authz.Read, false))
	if err := none.Close(); err != nil {
		t.Error(err)
	}
}

// One client's refusals hide no other's, and what was left out is told.
func TestAFloodHidesNobody(t *testing.T) {
	l, file := opened(t)
	const flood = 100 * mostOfOne
	for range flood {
		l.Note(decision(1, authz.Read, false))
	}
	l.Note(decision(2, authz.Read, false))
	lines, leftOut, others := read(t, l, file), 0, 0
	for _, line := range lines {
		var e event
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatal(err)
		}
		leftOut += e.Unmapped.LeftOut
		if e.Source.IP == "10.0.0.2" {
			others++
		}
	}
	if others != 1 || leftOut+len(lines) != flood+1 || leftOut == 0 {
		t.Errorf("%d lines, %d left out, %d of another client", len(lines), leftOut, others)
	}
}

// Who rotates logs moves the file away, and it is there again.
func TestAFileThatIsMovedAway(t *testing.T) {
	l, file := opened(t)
	there := func(name string) bool { info, err := os.Stat(name); return err == nil && info.Size() > 0 }
	await := func(name string) {
		for end := time.Now().Add(time.Minute); !there(name); <-time.After(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatal("nothing is written to ", name)
			}
		}
	}
	l.Note(decision(1, authz.Read, false))
	await(file)
	if err := os.Rename(file, file+".1"); err != nil {
		t.Fatal(err)
	}
	l.Note(decision(1, authz.Read, false))
	if lines := read(t, l, file); len(lines) != 1 {
		t.Errorf("%d lines", len(lines))
	}
}

// For as long as a new file cannot be made, lines go to the one that was moved away.
func TestAFileThatCannotBeMadeAnewAtOnce(t *testing.T) {
	l, file := opened(t)
	moved := file + ".1"
	await := func(lines int) {
		for end := time.Now().Add(time.Minute); ; <-time.After(time.Millisecond) {
			if text, _ := os.ReadFile(moved); bytes.Count(text, []byte("\n")) == lines {
				return
			}
			if time.Now().After(end) {
				t.Fatalf("there are not %d lines in the old file", lines)
			}
		}
	}
	if err := errors.Join(os.Rename(file, moved), os.Mkdir(file, 0o700)); err != nil {
		t.Fatal(err)
	}
	for i := range 2 {
		l.Note(decision(1, authz.Read, false))
		await(i + 1)
	}
	if err := os.Remove(file); err != nil {
		t.Fatal(err)
	}
	l.Note(decision(1, authz.Read, false))
	if lines := read(t, l, file); len(lines) != 1 {
		t.Errorf("%d lines in the new file", len(lines))
	}
}

func TestOperationsAreNamedAsInACLs(t *testing.T) {
	if got, err := ParseOperations("write, AlterConfigs,"); err != nil || len(got) != 2 || got[0] != authz.Write || got[1] != authz.AlterConfigs {
		t.Errorf("%v, %v", got, err)
	}
	if _, err := ParseOperations("produce"); err == nil {
		t.Error("there is no operation produce")
	}
}

// Whoever is refused chooses the names, and neither the memory nor the disk pays for them.
func TestNamesHaveABound(t *testing.T) {
	l, file := opened(t)
	d, long := decision(1, authz.Read, false), strings.Repeat("x", 1<<20)
	d.ClientID, d.API, d.Resource.Name, d.Client.Principal.Name = long, long, long, long
	l.Note(d)
	if lines := read(t, l, file); len(lines) != 1 || len(lines[0]) > 2000 {
		t.Errorf("%d lines, the first of %d bytes", len(lines), len(lines[0]))
	}
}
