//go:build !race

// Excluded from race builds: these tests open hundreds of stores, which would take minutes and add
// no race coverage.

package badger

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// The test flips random bits in each file type, after both a clean close and a crash. Each flip
// must make Open fail with the node's identity, make replicas suspect, be repaired, be detected on
// read, or leave all data intact. On its own, Badger would panic on table corruption, delete tables
// on manifest corruption and drop data after log corruption.
func TestBitFlipIsDetectedOrHarmless(t *testing.T) {
	longtest.Require(t)
	random := rand.New(rand.NewPCG(1, 2))
	for _, c := range bitFlipTargets(t) {
		original := snapshotDir(t, c.dir)
		s := mustOpen(t, original.copyToTempDir(t))
		want := describeContents(t, s)
		mustClose(t, s)

		for _, kind := range c.kinds {
			found := map[string]int{}
			for range 6 {
				dir := original.copyToTempDir(t)
				where := original.flipRandomBit(t, dir, kind, random)
				outcome := detectionOutcome(t, dir, want)
				if outcome == "" {
					t.Errorf("%s: flipping %s changed data without detection", c.name, where)
				}
				found[outcome]++
			}
			t.Log(c.name, kind, found)
		}
	}
}

// bitFlipTarget is a store directory and the name patterns of the files to corrupt.
type bitFlipTarget struct {
	name  string
	dir   string
	kinds []string
}

func bitFlipTargets(t *testing.T) []bitFlipTarget {
	t.Helper()
	return []bitFlipTarget{
		{
			name:  "closed",
			dir:   closedStore(t),
			kinds: []string{"*.vlog", "*.sst", "MANIFEST", "DISCARD", "KEYREGISTRY", floorName, identityName},
		},
		{name: "killed", dir: killedStore(t), kinds: []string{"00001.mem", "00002.mem", "MANIFEST", "000001.vlog"}},
	}
}

// closedStore returns a cleanly closed store with tables, two value log files and discard
// statistics.
func closedStore(t *testing.T) string {
	t.Helper()
	dir := populatedDir(t)
	rotateValueLog(t, dir)

	s := mustOpen(t, dir)
	if err := s.WriteNode(storage.Node{NodeID: 3, Incarnation: 77, Run: storage.Run{Number: 2}}); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)

	hint := make([]byte, 1<<20)
	hint[7], hint[14] = 1, 1 // 256 bytes of file 1
	if err := os.WriteFile(filepath.Join(dir, discardName), hint, 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// killedStore returns a store with two memtable logs, as left by a crash during a flush. All of its
// writes were acknowledged.
func killedStore(t *testing.T) string {
	t.Helper()
	dir := t.TempDir()
	runAndKillWriter(t, dir, 100*time.Millisecond)
	first := files.Newest(dir, "*.mem")
	data, err := os.ReadFile(first)
	if err != nil {
		t.Fatal(err)
	}

	// Find the end of the fifth transaction.
	r := bytes.NewReader(data[logHeaderBytes:])
	at, seen := 0, 0
	for at == 0 {
		meta, _, _, ok := readLogEntry(r, data)
		if !ok {
			t.Fatalf("memtable log ends after %d transactions, want at least 5", seen)
		}
		if meta&bitFinTxn == 0 {
			continue
		}
		seen++
		if seen == 5 {
			at = len(data) - r.Len()
		}
	}

	// Move the later transactions to a second log.
	second := append(bytes.Clone(data[:logHeaderBytes]), bytes.TrimRight(data[at:], "\x00")...)
	if err := errors.Join(os.WriteFile(first, data[:at], 0o600),
		os.WriteFile(filepath.Join(dir, "00002.mem"), append(second, 0, 0, 0, 0), 0o600)); err != nil {
		t.Fatal(err)
	}

	// Record all transactions as acknowledged.
	f, _, err := openFloor(dir)
	if err := errors.Join(err, f.advance(scanMemtableLog(second).to), f.close()); err != nil {
		t.Fatal(err)
	}
	return dir
}

// dirSnapshot holds a store's files by name. Trailing zeros of sparse files are omitted.
type dirSnapshot map[string]struct {
	content []byte
	length  int64
}

func snapshotDir(t *testing.T, dir string) dirSnapshot {
	t.Helper()
	all, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}

	snapshot := dirSnapshot{}
	for _, f := range all {
		content, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		file := snapshot[f.Name()]
		file.content = bytes.Clone(bytes.TrimRight(content, "\x00"))
		file.length = int64(len(content))
		snapshot[f.Name()] = file
	}
	return snapshot
}

// copyToTempDir writes the snapshot to a new directory and returns its path.
func (s dirSnapshot) copyToTempDir(t *testing.T) string {
	t.Helper()
	to := t.TempDir()
	for name, f := range s {
		path := filepath.Join(to, name)
		if err := errors.Join(os.WriteFile(path, f.content, 0o600), os.Truncate(path, f.length)); err != nil {
			t.Fatal(err)
		}
	}
	return to
}

// flipRandomBit flips one bit in a file in dir that matches the pattern kind, and describes its
// location.
func (s dirSnapshot) flipRandomBit(t *testing.T, dir, kind string, random *rand.Rand) string {
	t.Helper()
	var names []string
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if is, _ := filepath.Match(kind, name); is && len(s[name].content) > 0 {
			names = append(names, name)
		}
	}
	if len(names) == 0 {
		t.Fatalf("no file matches %s", kind)
	}

	name := names[random.IntN(len(names))]
	content := s[name].content
	at, bit := random.IntN(len(content)), random.IntN(8)

	f, err := os.OpenFile(filepath.Join(dir, name), os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_, err = f.WriteAt([]byte{content[at] ^ 1<<bit}, int64(at))
	if err := errors.Join(err, f.Close()); err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("bit %d of byte %d of %s", bit, at, name)
}

// detectionOutcome opens a corrupted store and describes how it handles the corruption. The result
// is empty if the contents differ from want without any report.
func detectionOutcome(t *testing.T, dir, want string) (outcome string) {
	t.Helper()
	s, err := Open(testOptions(t, dir))
	var unreadable *storage.UnreadableError
	if errors.As(err, &unreadable) && errors.Is(err, storage.ErrCorrupt) {
		if strings.Contains(want, "node 3") {
			if !unreadable.HasNode {
				t.Errorf("error lacks the node identity: %+v", unreadable)
			}
			if got := unreadable.Node.Incarnation; got != 77 {
				t.Errorf("error %q has incarnation %d, want 77", err, got)
			}
		}
		return "at open"
	}
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)

	if len(s.SuspectReplicas()) > 0 {
		return "a replica is suspect"
	}
	got := describeContents(t, s)
	switch {
	case strings.Contains(got, "corrupted"):
		return "by reading"
	case got != want:
		return ""
	case len(s.Repairs()) > 0:
		return "repaired"
	}
	return "intact"
}

// describeContents returns the node identity and each replica's state and data hash.
func describeContents(t *testing.T, s *Store) string {
	t.Helper()
	out := ""
	n, err := s.Node()
	if !errors.Is(err, storage.ErrNotFound) {
		out += fmt.Sprintf("node %d of %d, %v\n", n.NodeID, n.Incarnation, err)
	}

	states := mustReplicas(t, s)
	for _, state := range states {
		sum := sha256.New()
		for i := state.Start.Index + 1; i <= state.Last.Index; i++ {
			entries, err := s.Entries(state.Replica, i, i+1, 0)
			if errors.Is(err, storage.ErrCorrupt) {
				out += "corrupted\n"
				continue
			}
			if err != nil {
				t.Fatal(err)
			}
			sum.Write(entries[0].Data)
		}

		c, err := s.Checkpoint(state.Replica)
		if errors.Is(err, storage.ErrCorrupt) {
			out += "corrupted\n"
		} else if err == nil {
			sum.Write(c.Machine)
		}
		out += fmt.Sprintf("%+v %x\n", state, sum.Sum(nil))
	}
	return out
}

// A torn manifest tail is accepted, but a corrupt record length is rejected. Badger would treat
// both as torn and delete tables.
func TestManifestTornTailVersusCorruptLength(t *testing.T) {
	longtest.Require(t)
	dir := closedStore(t)
	path := filepath.Join(dir, "MANIFEST")
	original, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}

	// A record that declares 40 bytes but has fewer is torn.
	if err := os.WriteFile(path, append(bytes.Clone(original), 0, 0, 0, 40, 1, 2, 3, 4, 5, 6), 0o600); err != nil {
		t.Fatal(err)
	}
	mustClose(t, mustOpen(t, snapshotDir(t, dir).copyToTempDir(t)))

	// The same symptom in the first record is corruption.
	flipped := bytes.Clone(original)
	flipped[8+3] ^= 1 << 4 // the length of the first record
	if err := os.WriteFile(path, flipped, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Open(testOptions(t, dir)); !errors.Is(err, storage.ErrCorrupt) {
		t.Errorf("Open with corrupt record length = %v, want ErrCorrupt", err)
	}
}

// In a minimal manifest, some corrupt lengths point past the end of the file and resemble a torn
// record.
func TestMinimalManifestBitFlips(t *testing.T) {
	longtest.Require(t)
	s := newOneTableStore(t)
	dir, original := s.dir, s.manifest
	path := filepath.Join(dir, "MANIFEST")

	o := testOptions(t, dir)
	o.setDefaults()
	b := o.badgerOptions(&failStopLogger{log: o.Logger, fatal: o.Fatal})
	want, err := checkManifest(dir, b)
	if err != nil {
		t.Fatalf("check the intact manifest: %v", err)
	}
	if len(want) != 1 {
		t.Fatalf("the intact manifest has tables %v, want one", want)
	}

	for bit := range 8 * len(original) {
		flipped := bytes.Clone(original)
		flipped[bit/8] ^= 1 << (bit % 8)
		if err := os.WriteFile(path, flipped, 0o600); err != nil {
			t.Fatal(err)
		}

		got, err := checkManifest(dir, b)
		if !errors.Is(err, storage.ErrCorrupt) && !slices.Equal(got, want) {
			t.Errorf("bit %d of byte %d of %d flipped: got tables %v and error %v, want tables %v or ErrCorrupt",
				bit%8, bit/8, len(original), got, err, want)
		}
	}
}

// A crash during table creation leaves a table that is not in the manifest. This is not corruption.
func TestOpenIgnoresIncompleteTable(t *testing.T) {
	dir := closedStore(t)
	if err := os.WriteFile(filepath.Join(dir, "000099.sst"), make([]byte, 5000), 0o600); err != nil {
		t.Fatal(err)
	}

	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if states := mustReplicas(t, s); len(states) != 3 {
		t.Fatalf("got replicas %+v, want 3", states)
	}
}

// A crash during log creation leaves empty files, which would prevent Badger from opening.
func TestOpenRemovesEmptyLogs(t *testing.T) {
	dir := closedStore(t)
	for _, name := range []string{"00099.mem", "000099.vlog"} {
		if err := os.WriteFile(filepath.Join(dir, name), nil, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if states := mustReplicas(t, s); len(states) != 3 {
		t.Fatalf("got replicas %+v, want 3", states)
	}
}

// TestQuarantine quarantines an unreadable store and simulates a crash between the two renames.
func TestQuarantine(t *testing.T) {
	parent := t.TempDir()
	dir := filepath.Join(parent, "store")
	if err := os.Rename(closedStore(t), dir); err != nil {
		t.Fatal(err)
	}

	// A corrupt table makes the store unreadable, but the error still identifies the node.
	table := files.Newest(dir, "*.sst")
	content, err := os.ReadFile(table)
	if err != nil {
		t.Fatal(err)
	}
	content[len(content)/2] ^= 0xff // Open would correct a single bit
	if err := os.WriteFile(table, content, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err = Open(testOptions(t, dir))
	var unreadable *storage.UnreadableError
	if !errors.As(err, &unreadable) {
		t.Fatalf("Open with corrupt table = %v, want UnreadableError", err)
	}
	if !unreadable.HasNode {
		t.Fatalf("error lacks the node identity: %+v", unreadable)
	}
	if got := unreadable.Node.NodeID; got != 3 {
		t.Fatalf("error has node ID %d, want 3", got)
	}

	// The quarantine preserves the files.
	begin := storage.Node{NodeID: 3, Incarnation: 78, RetiredIncarnation: 77}
	where, err := Quarantine(dir, unreadable.Cause, begin)
	if err != nil {
		t.Fatalf("Quarantine: %v", err)
	}
	if want := dir + ".quarantined-1"; where != want {
		t.Fatalf("Quarantine = %s, want %s", where, want)
	}
	preserved, err := os.ReadFile(filepath.Join(where, filepath.Base(table)))
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(preserved, content) {
		t.Fatalf("the quarantined table %s", describeDifference(preserved, content))
	}

	// Open completes a quarantine that crashed between its two renames.
	if err := os.Rename(dir, dir+nextSuffix); err != nil {
		t.Fatal(err)
	}
	s := mustOpen(t, dir)
	n, err := s.Node()
	if err != nil {
		t.Fatalf("read the node record of the replacement store: %v", err)
	}
	if n.Incarnation != 78 {
		t.Errorf("Incarnation = %d, want 78", n.Incarnation)
	}
	if n.RetiredIncarnation != 77 {
		t.Errorf("RetiredIncarnation = %d, want 77", n.RetiredIncarnation)
	}
	checkOnlyQuarantined(t, s, where, filepath.Base(table))

	// A second quarantine gets its own directory.
	n.Run.Number = 1
	if err := s.WriteNode(n); err != nil {
		t.Fatal(err)
	}
	mustClose(t, s)
	where, err = Quarantine(dir, storage.ErrCorrupt, begin)
	if err != nil {
		t.Fatalf("second Quarantine: %v", err)
	}
	if want := dir + ".quarantined-2"; where != want {
		t.Fatalf("second Quarantine = %s, want %s", where, want)
	}

	// Both can be deleted.
	s = mustOpen(t, dir)
	defer mustClose(t, s)
	for _, e := range s.QuarantinedStores() {
		if err := s.DeleteQuarantined(e); err != nil {
			t.Fatal(err)
		}
	}
	if left := s.QuarantinedStores(); len(left) != 0 {
		t.Fatalf("quarantined stores remain after deletion: %+v", left)
	}
}

// checkOnlyQuarantined checks that s lists exactly one quarantined store, and describes it fully.
func checkOnlyQuarantined(t *testing.T, s *Store, dir, cause string) {
	t.Helper()
	all := s.QuarantinedStores()
	if len(all) != 1 {
		t.Fatalf("got quarantined stores %+v, want one", all)
	}

	got := all[0]
	if got.Dir != dir {
		t.Errorf("quarantined store: Dir = %s, want %s", got.Dir, dir)
	}
	if !strings.Contains(got.Cause, cause) {
		t.Errorf("quarantined store: Cause = %q, want it to contain %q", got.Cause, cause)
	}
	if got.Bytes == 0 {
		t.Errorf("quarantined store: Bytes = 0, want the size of %s", got.Dir)
	}
	if got.At.IsZero() {
		t.Errorf("quarantined store: At = %v, want the time of the quarantine", got.At)
	}
}

// If Badger's files are deleted but NODE remains, the empty store must not adopt the old
// incarnation.
func TestEmptyStoreIgnoresStaleIdentityFile(t *testing.T) {
	dir := t.TempDir()
	if err := writeIdentity(dir, storage.Node{NodeID: 3, Incarnation: 77, Run: storage.Run{Number: 4}},
		false); err != nil {
		t.Fatal(err)
	}

	s := mustOpen(t, dir)
	defer mustClose(t, s)
	if n, err := s.Node(); !errors.Is(err, storage.ErrNotFound) {
		t.Fatalf("Node = %+v, %v; want ErrNotFound", n, err)
	}
}

// The NODE file is rewritten for every change except to durable versions.
func TestIdentityFileTracksNodeRecord(t *testing.T) {
	dir := t.TempDir()
	s := mustOpen(t, dir)
	defer mustClose(t, s)
	n := storage.Node{
		NodeID:      3,
		Incarnation: 77,
		Run:         storage.Run{Number: 1, ID: 5},
		Peers:       map[storage.NodeID]storage.Run{1: {Number: 1}},
	}

	for _, c := range []struct {
		name    string
		change  func()
		written bool
	}{
		{name: "first record", change: func() {}, written: true},
		{name: "durable versions", written: false, change: func() {
			n.Run.DurableVersion = 9
			n.Peers[1] = storage.Run{Number: 1, DurableVersion: 99}
		}},
		{name: "bootstrap members", written: true, change: func() {
			n.BootstrapMembers = map[storage.NodeID]uint64{3: 77}
		}},
		{name: "peer's run", change: func() { n.Peers[1] = storage.Run{Number: 2} }, written: true},
		{name: "own run", change: func() { n.Run.Number = 2 }, written: true},
	} {
		c.change()
		before, _ := readIdentity(dir)

		if err := s.WriteNode(n); err != nil {
			t.Fatal(err)
		}

		after, err := readIdentity(dir)
		if err != nil {
			t.Fatalf("%s: read the NODE file: %v", c.name, err)
		}
		if written := !reflect.DeepEqual(before, after); written != c.written {
			t.Errorf("%s: NODE file rewritten = %t, want %t", c.name, written, c.written)
		}
	}
}
