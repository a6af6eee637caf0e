package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
)

// Wipe deletes a stopped node's data directory to simulate a disk replacement.
func (n *Node) Wipe() {
	n.t.Helper()
	n.requireStopped("wiped")
	if err := os.RemoveAll(n.Data()); err != nil {
		n.t.Fatalf("node %d: wipe the data directory: %v", n.ID, err)
	}
}

// Backup copies a stopped node's data directory. The returned function restores it and may be
// called once.
func (n *Node) Backup() (restore func()) {
	n.t.Helper()
	n.requireStopped("copied")
	return n.copyDataDir()
}

// Snapshot is like Backup, but pauses a running node during the copy, like a VM snapshot.
func (n *Node) Snapshot() (restore func()) {
	n.t.Helper()
	n.Pause()
	defer n.Resume()
	return n.copyDataDir()
}

func (n *Node) copyDataDir() (restore func()) {
	n.t.Helper()

	backup := filepath.Join(n.Dir, "backup")
	if out, err := exec.Command("cp", "-a", "--sparse=always", n.Data(), backup).CombinedOutput(); err != nil {
		n.t.Fatalf("node %d: copy %s to %s: %v\n%s", n.ID, n.Data(), backup, err, out)
	}

	return func() {
		n.t.Helper()
		n.Wipe()
		if err := os.Rename(backup, n.Data()); err != nil {
			n.t.Fatalf("node %d: restore the data directory from its backup: %v", n.ID, err)
		}
	}
}

func (n *Node) requireStopped(action string) {
	n.t.Helper()
	if n.Running() {
		n.t.Fatalf("disk of node %d cannot be %s while the node is running", n.ID, action)
	}
}

// FlipExtent flips one bit in the first extent of the oldest extent file. The node must be stopped.
func (n *Node) FlipExtent() BitFlip {
	n.t.Helper()
	n.requireStopped("damaged")
	return n.flipBit(n.storeFiles("extents/*.ext")[0], 1000, 3)
}

// DeleteExtentFiles deletes a stopped node's extent files, and returns their number.
func (n *Node) DeleteExtentFiles() int {
	n.t.Helper()
	n.requireStopped("damaged")

	files := n.extentFiles()
	for _, file := range files {
		if err := os.Remove(file); err != nil {
			n.t.Fatalf("node %d: delete an extent file: %v", n.ID, err)
		}
	}
	return len(files)
}

// BitFlip is the location of a flipped bit.
type BitFlip struct {
	File string
	At   int64
	Bit  int
}

func (f BitFlip) String() string {
	return fmt.Sprintf("bit %d of byte %d of %s", f.Bit, f.At, filepath.Base(f.File))
}

// Flip flips a random bit in a random non-empty store file that matches pattern, excluding the
// ballast and lock files.
func (n *Node) Flip(random *rand.Rand, pattern string) BitFlip {
	n.t.Helper()

	var files []string
	candidates := n.storeFiles(pattern)
	if pattern == "*" {
		candidates = append(candidates, n.extentFiles()...)
	}

	for _, f := range candidates {
		name := filepath.Base(f)
		excluded := name == "BALLAST" || name == "LOCK" || name == "extents"
		if !excluded && writtenSize(n, f) > 0 {
			files = append(files, f)
		}
	}
	if len(files) == 0 {
		n.t.Fatalf("node %d: flip a bit: no file that matches %s in the store of %s has data", n.ID, pattern, n.Data())
	}

	f := files[random.IntN(len(files))]
	return n.flipBit(f, random.Int64N(writtenSize(n, f)), random.IntN(8))
}

// FlipTwo is like Flip, but flips two bits of one byte, which the store cannot correct.
func (n *Node) FlipTwo(random *rand.Rand, pattern string) []BitFlip {
	n.t.Helper()
	first := n.Flip(random, pattern)
	return []BitFlip{first, n.flipBit(first.File, first.At, (first.Bit+1)%8)}
}

// FlipAt flips one bit in the first occurrence of text in the extent files, or else in the value
// log. The node must have stored the text; see WaitCaughtUp.
func (n *Node) FlipAt(text string) BitFlip {
	n.t.Helper()

	files := append(n.extentFiles(), n.storeFiles("*.vlog")...)
	for _, file := range files {
		content, err := os.ReadFile(file)
		if err != nil {
			n.t.Fatalf("node %d: search for %q: %v", n.ID, text, err)
		}
		if at := bytes.Index(content, []byte(text)); at >= 0 {
			return n.flipBit(file, int64(at+len(text)/2), 3)
		}
	}

	n.t.Fatalf("node %d: flip a bit in %q: the text is in none of %v; %s", n.ID, text, files, missingWriteHint)
	return BitFlip{}
}

// Revert undoes a bit flip in the files of a stopped node.
func (n *Node) Revert(f BitFlip) { n.flipBit(f.File, f.At, f.Bit) }

// Repair restores a stopped node's quarantined store and reverts the bit flips.
func (n *Node) Repair(quarantined string, flips []BitFlip) {
	n.t.Helper()
	n.requireStopped("repaired")

	store := filepath.Join(n.Data(), "store")
	if err := errors.Join(os.RemoveAll(store), os.Rename(quarantined, store)); err != nil {
		n.t.Fatalf("node %d: restore the quarantined store: %v", n.ID, err)
	}
	for _, f := range flips {
		n.flipBit(f.File, f.At, f.Bit)
	}
}

// QuarantinedStores returns the paths of the node's quarantined stores.
func (n *Node) QuarantinedStores() []string {
	n.t.Helper()
	found, err := filepath.Glob(filepath.Join(n.Data(), "store.quarantined-*"))
	if err != nil {
		n.t.Fatalf("node %d: list the quarantined stores in %s: %v", n.ID, n.Data(), err)
	}
	return found
}

// extentFiles returns the node's extent files, oldest first.
func (n *Node) extentFiles() []string {
	files, _ := filepath.Glob(filepath.Join(n.Data(), "store", "extents", "*.ext")) // fails only for a bad pattern
	return files
}

func (n *Node) storeFiles(pattern string) []string {
	n.t.Helper()

	pattern = filepath.Join(n.Data(), "store", pattern)
	files, err := filepath.Glob(pattern)
	if err != nil {
		n.t.Fatalf("node %d: find a file to damage: list %s: %v", n.ID, pattern, err)
	}
	if len(files) == 0 {
		n.t.Fatalf("node %d: find a file to damage: no file matches %s; %s", n.ID, pattern, missingWriteHint)
	}

	slices.Sort(files)
	return files
}

// writtenSize returns the file size in bytes, excluding trailing zeros.
func writtenSize(n *Node, file string) int64 {
	n.t.Helper()

	f, err := os.Open(file)
	if err != nil {
		n.t.Fatalf("node %d: measure a store file: %v", n.ID, err)
	}
	defer f.Close()

	var end, at int64
	b := make([]byte, 1<<20)
	for {
		read, err := io.ReadFull(f, b)
		if trimmed := strings.TrimRight(string(b[:read]), "\x00"); trimmed != "" {
			end = at + int64(len(trimmed))
		}
		at += int64(read)
		if err != nil {
			return end
		}
	}
}

// missingWriteHint names the usual reason why a file lacks the data that a test wants to corrupt.
const missingWriteHint = "if the node should have this data, call WaitCaughtUp first"

func (n *Node) flipBit(file string, at int64, bit int) BitFlip {
	n.t.Helper()

	flip := BitFlip{File: file, At: at, Bit: bit}
	if err := flip.apply(); err != nil {
		n.t.Fatalf("node %d: flip %s: %v", n.ID, flip, err)
	}
	return flip
}

// apply flips the bit. Its errors contain the file's path.
func (f BitFlip) apply() error {
	file, err := os.OpenFile(f.File, os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer file.Close()

	info, err := file.Stat()
	if err != nil {
		return err
	}
	if f.At >= info.Size() {
		return fmt.Errorf("%s has %d bytes, too few for offset %d; %s", f.File, info.Size(), f.At, missingWriteHint)
	}

	b := make([]byte, 1)
	if _, err := file.ReadAt(b, f.At); err != nil {
		return fmt.Errorf("read %s: %w", f.File, err)
	}
	b[0] ^= 1 << f.Bit
	_, err = file.WriteAt(b, f.At)
	return err
}
