//go:build !race

// Excluded from race builds; see bitflip_test.go.

package badger

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"

	"github.com/troupe-mq/troupe/storage"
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
// description is empty if the store is unreadable.
func inspectContents(t *testing.T, dir string) (contents string, suspect int) {
	t.Helper()
	before := describeDir(t, dir)
	defer func() {
		if after := describeDir(t, dir); after != before {
			t.Errorf("Inspect changed the directory from\n%s\nto\n%s", before, after)
		}
	}()

	s, err := Inspect(dir, nil)
	if unreadable := (*storage.UnreadableError)(nil); errors.As(err, &unreadable) && unreadable.Dir == dir {
		return "", 0
	}
	if err != nil {
		t.Fatal(err)
	}
	defer mustClose(t, s)

	if err := s.Write([]storage.Append{newLogGenerator(99, 8, 100).nextAppend(1)}); err == nil {
		t.Error("Write succeeded on a read-only store")
	}
	return describeContents(t, s), len(s.SuspectReplicas())
}

// Inspect and Open return the same contents for an intact store.
func TestInspectMatchesOpen(t *testing.T) {
	longtest.Require(t)
	for name, dir := range map[string]string{"closed": closedStore(t), "killed": killedStore(t), "empty": t.TempDir()} {
		contents, suspect := inspectContents(t, dir)
		s := mustOpen(t, dir)
		if want := describeContents(t, s); contents != want {
			t.Errorf("%s: Inspect found\n%s\nwant\n%s", name, contents, want)
		}
		if suspect != 0 {
			t.Errorf("%s: Inspect found %d suspect replicas, want 0", name, suspect)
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

			contents, suspect := inspectContents(t, dir)
			s, err := Open(testOptions(t, dir))
			foundUnreadable := contents == "" && suspect == 0
			if (err != nil) != foundUnreadable {
				t.Errorf("%s: flipped %s: Open returned %v, Inspect found %q", c.name, where, err, contents)
			}
			if err == nil {
				now := describeContents(t, s)
				noSuspects := suspect == 0 && len(s.SuspectReplicas()) == 0
				if noSuspects && contents != now && contents != want {
					t.Errorf("%s: %s was flipped: Open finds %s, Inspect %s", c.name, where, now, contents)
				}
				mustClose(t, s)
			}

			// Other kinds of damage must not make Inspect modify the directory either.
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
				files, _ := filepath.Glob(filepath.Join(dir, kind))
				if err := corrupt(files[0]); err != nil {
					t.Fatalf("%s: %s: %v", c.name, damage, err)
				}
				inspectContents(t, dir)
			}
		}
	}
}
