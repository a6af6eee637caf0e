//go:build !race

// Excluded from race builds; see bitflip_test.go.

package badger

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"

	"github.com/troupe-mq/troupe/storage"
	"github.com/troupe-mq/troupe/storage/badger/files"
	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// describeDir returns the name, mode, size, modification time and checksum of every file in dir.
func describeDir(t *testing.T, dir string) string {
	t.Helper()
	out := ""
	err := filepath.WalkDir(dir, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}

		out += fmt.Sprintf("%s %v %d %v", path, info.Mode(), info.Size(), info.ModTime().UnixNano())
		if info.Mode().IsRegular() {
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			out += fmt.Sprintf(" %x", crc32.Checksum(content, castagnoli))
		}
		out += "\n"
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// inspectContents describes a store through Inspect and checks that it is unmodified. The
// description is empty if the store is unreadable. The suspect replicas are sorted.
func inspectContents(t *testing.T, dir string) (contents string, suspect []storage.ReplicaID) {
	t.Helper()
	before := describeDir(t, dir)
	defer func() {
		if after := describeDir(t, dir); after != before {
			t.Errorf("Inspect changed the directory from\n%s\nto\n%s", before, after)
		}
	}()

	s, err := Inspect(dir, nil)
	if unreadable := (*storage.UnreadableError)(nil); errors.As(err, &unreadable) && unreadable.Dir == dir {
		return "", nil
	}
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)

	if err := s.Write([]storage.Append{newLogGenerator(99, 8, 100).nextAppend(1)}); err == nil {
		t.Error("Write succeeded on a read-only store")
	}
	return describeContents(t, s), slices.Sorted(maps.Keys(s.SuspectReplicas()))
}

// Inspect and Open return the same contents for an intact store.
func TestInspectMatchesOpen(t *testing.T) {
	longtest.Require(t)
	t.Setenv("TMPDIR", t.TempDir()) // other processes also create shadow directories

	for name, dir := range map[string]string{"closed": closedStore(t), "killed": killedStore(t), "empty": t.TempDir()} {
		contents, suspect := inspectContents(t, dir)
		s := mustOpen(t, dir)
		if want := describeContents(t, s); contents != want {
			t.Errorf("%s: Inspect found\n%s\nwant\n%s", name, contents, want)
		}
		if len(suspect) > 0 {
			t.Errorf("%s: Inspect found suspect replicas %v, want none", name, suspect)
		}

		if _, err := Inspect(dir, nil); err == nil {
			t.Errorf("%s: Inspect succeeded on a store in use", name)
		}
		mustClose(t, s)
	}

	if left, _ := filepath.Glob(filepath.Join(os.TempDir(), "troupe-inspect-*")); len(left) > 0 {
		t.Errorf("leaked shadow directories: %v", left)
	}
}

// Inspect detects the same corruption as Open, without modifying any file.
func TestInspectDoesNotModifyCorruptStore(t *testing.T) {
	longtest.Require(t)
	random := rand.New(rand.NewPCG(5, 6))
	for _, c := range bitFlipTargets(t) {
		original := snapshotDir(t, c.dir)
		want, _ := inspectContents(t, c.dir)

		for _, kind := range c.kinds {
			dir := original.copyToTempDir(t)
			where := original.flipRandomBit(t, dir, kind, random)
			compareInspectWithOpen(t, fmt.Sprintf("%s: flipped %s", c.name, where), dir, want)

			// A single bit rarely makes a replica suspect, so also damage whole files.
			for damage, corrupt := range map[string]func(path string) error{
				"removed":     os.Remove,
				"emptied":     func(path string) error { return os.Truncate(path, 0) },
				"truncated":   func(path string) error { return os.Truncate(path, 100) },
				"overwritten": func(path string) error { return os.WriteFile(path, []byte("something else"), 0o600) },
				"extra table": func(path string) error {
					return os.WriteFile(path+"9.sst", []byte("left over"), 0o600)
				},
			} {
				dir := original.copyToTempDir(t)
				paths, _ := filepath.Glob(filepath.Join(dir, kind))
				if err := corrupt(paths[0]); err != nil {
					t.Fatalf("%s: %s: %v", c.name, damage, err)
				}
				compareInspectWithOpen(t, fmt.Sprintf("%s: %s: %s", c.name, kind, damage), dir, want)
			}
		}
	}
}

// The corrupt entry is not in the log tail, so Inspect does not read it while loading the store.
func TestInspectReportsCorruptValueAfterCrash(t *testing.T) {
	dir := populatedDir(t)
	intact, _ := inspectContents(t, dir)

	corruptEntries(t, valueLogFile(t, dir), crashEntry(2, 11))
	markCrashed(t, dir)

	compareInspectWithOpen(t, "corrupt entry of replica 2", dir, intact)
}

// compareInspectWithOpen inspects and then opens a corrupt store, and checks that the results
// agree. intact describes the contents before the corruption. Failure messages start with scenario.
func compareInspectWithOpen(t *testing.T, scenario, dir, intact string) {
	t.Helper()
	contents, suspect := inspectContents(t, dir)
	foundUnreadable := contents == "" && len(suspect) == 0

	s, err := Open(testOptions(t, dir))
	if (err != nil) != foundUnreadable {
		t.Errorf("%s: Open returned %v, but Inspect found %q and suspect replicas %v", scenario, err, contents, suspect)
	}
	if err != nil {
		return
	}
	defer mustClose(t, s)

	causes := s.SuspectReplicas()
	want := slices.Sorted(maps.Keys(causes))
	if slices.Equal(suspect, want) {
		if opened := describeContents(t, s); contents != opened && contents != intact {
			t.Errorf("%s: Inspect found\n%s\nwant, like Open,\n%s", scenario, contents, opened)
		}
		return
	}

	// After a crash, only Open verifies a damaged newest value log file, and then retains its
	// marker. Reads of the inspected store must report the same replicas instead.
	found := slices.Clone(suspect)
	if files.Newest(dir, "*"+unverifiedSuffix) != "" {
		found = append(found, replicasWithCorruptReads(contents)...)
		slices.Sort(found)
	}
	if !slices.Equal(found, want) {
		t.Errorf("%s: Inspect found corrupt replicas %v (suspect: %v), want %v like Open (causes: %v)",
			scenario, found, suspect, want, causes)
	}
}

// replicasWithCorruptReads returns the replicas for which describeContents reported corruption.
func replicasWithCorruptReads(contents string) (replicas []storage.ReplicaID) {
	for _, match := range regexp.MustCompile(`corrupted\n.*Replica:(\d+)`).FindAllStringSubmatch(contents, -1) {
		id, _ := strconv.Atoi(match[1])
		replicas = append(replicas, storage.ReplicaID(id))
	}
	return replicas
}
