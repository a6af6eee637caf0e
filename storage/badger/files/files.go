package files

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
)

// List returns the files of a kind in a directory, by number, which is by age. Who decides by it
// what a store holds must not take a directory that cannot be read for an empty one, as
// filepath.Glob does.
func List(dir, pattern string) (paths []string, err error) {
	all, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, f := range all {
		if ok, _ := filepath.Match(pattern, f.Name()); ok { // fails only for a bad pattern
			paths = append(paths, filepath.Join(dir, f.Name()))
		}
	}
	slices.SortStableFunc(paths, func(a, b string) int { return cmp.Compare(Number(a), Number(b)) })
	return paths, nil
}

// Newest returns the last of the files of a kind; "" if there is none, or that cannot be told.
func Newest(dir, pattern string) string {
	files, _ := List(dir, pattern)
	if len(files) == 0 {
		return ""
	}
	return files[len(files)-1]
}

// Full reports whether Badger has done with the log of a memtable: the next one is there, or it is
// gone. Unlike Newest it costs a system call or two, however many files there are.
func Full(memtable string) bool {
	next := filepath.Join(filepath.Dir(memtable), fmt.Sprintf(kinds[memTable], Number(memtable)+1))
	if _, err := os.Lstat(next); err == nil {
		return true
	}
	_, err := os.Lstat(memtable)
	return errors.Is(err, os.ErrNotExist)
}

// SizeOf returns what the files of a kind occupy. Badger's files are sparse: their length says
// little.
func SizeOf(dir, pattern string) (n int64) {
	files, _ := List(dir, pattern)
	for _, f := range files {
		n += occupied(f)
	}
	return n
}

// ListValueLogs returns the lengths of the value-log files by number.
func ListValueLogs(dir string) (map[uint32]int64, error) {
	files, err := List(dir, "*.vlog")
	if err != nil {
		return nil, err
	}
	lengths := make(map[uint32]int64)
	for _, f := range files {
		info, err := os.Stat(f)
		if errors.Is(err, os.ErrNotExist) {
			continue // it was given back meanwhile
		}
		if err != nil {
			return nil, err
		}
		lengths[Number(f)] = info.Size()
	}
	return lengths, nil
}

// ValueLogs is ListValueLogs for who can do without: there are none if that cannot be told.
func ValueLogs(dir string) map[uint32]int64 {
	lengths, _ := ListValueLogs(dir)
	return lengths
}

// Discards returns how much of each value-log file Badger knows to be dead, from the file in which
// it keeps that: pairs of a file's number and bytes, up to a pair of zeros. A file that is gone is
// not in it.
func Discards(dir string) map[uint32]uint64 {
	lengths, dead := ValueLogs(dir), make(map[uint32]uint64)
	b, err := os.ReadFile(filepath.Join(dir, "DISCARD"))
	for ; err == nil && len(b) >= 16; b = b[16:] {
		file, n := uint32(binary.BigEndian.Uint64(b)), binary.BigEndian.Uint64(b[8:])
		if file == 0 {
			break
		}
		if length, ok := lengths[file]; ok {
			dead[file] = min(n, uint64(length))
		}
	}
	return dead
}

// Undead has Badger know of no more than so many dead bytes in a file of the value log. What Badger
// knows lies in memory that is this file. Should it be moving it at the moment, that of another
// file is wrong, which is a hint.
func Undead(dir string, file uint32, dead uint64) error {
	f, err := os.OpenFile(filepath.Join(dir, "DISCARD"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	slot := make([]byte, 16)
	for at := int64(0); ; at += int64(len(slot)) {
		if _, err := f.ReadAt(slot, at); err != nil {
			return err
		}
		switch binary.BigEndian.Uint64(slot) {
		case 0:
			return nil
		case uint64(file):
			_, err := f.WriteAt(binary.BigEndian.AppendUint64(nil, dead), at+8)
			return err
		}
	}
}

// Number returns N of ".../N.ext".
func Number(path string) (n uint32) {
	for _, c := range filepath.Base(path) {
		if c < '0' || c > '9' {
			break
		}
		n = 10*n + uint32(c-'0')
	}
	return n
}

// Sync makes the names in a directory durable.
func Sync(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}
