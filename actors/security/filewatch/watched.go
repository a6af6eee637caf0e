// Package filewatch keeps what is made of files in step with them: certificates, passwords, the keys
// of an issuer of tokens. Files are read again and compared, not watched by the system: that works
// for a link that is swapped (Kubernetes' ..data), a mount and a network's file alike.
package filewatch

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/actors"
)

// Every is how often files are looked at.
const Every = 5 * time.Second

// largest is the largest file that is read.
const largest = 16 << 20

// Value is what was made of files as they were when they were last good. Get is safe for any
// goroutine and does not wait.
type Value[T any] struct {
	what  string
	files []string
	make  func(contents [][]byte) (*T, error)
	now   atomic.Pointer[T]

	mu      sync.Mutex
	seen    [sha256.Size]byte // of the contents that were tried last
	accept  func(now, next *T) error
	refused *T // made of them, and not accepted yet
}

// New makes a value of files for the first time. what names it in the log.
func New[T any](what string, files []string, from func(contents [][]byte) (*T, error)) (*Value[T], error) {
	v := &Value[T]{what: what, files: files, make: from}
	_, err := v.Look()
	return v, err
}

// Accept sets what tells why a value may not take the place of the one that counts. Of the same
// contents it is asked again at each look: what it says may depend on the time.
func (v *Value[T]) Accept(f func(now, next *T) error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.accept = f
}

// Get returns the newest good value.
func (v *Value[T]) Get() *T { return v.now.Load() }

// What names the value.
func (v *Value[T]) What() string { return v.what }

// Look reads the files again, and reports whether there is a new value. What cannot be used is an
// error, once for the same contents; the value stays as it was.
func (v *Value[T]) Look() (changed bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	var sum [sha256.Size]byte
	for range 2 { // files that are swapped one after the other may have been read in between
		var contents [][]byte
		if contents, sum, err = v.read(); sum == v.seen && v.now.Load() != nil {
			return v.refused != nil && v.take(v.refused) == nil, nil
		}
		var made *T
		if err == nil {
			made, err = v.make(contents)
		}
		if v.refused = nil; err == nil {
			err = v.take(made)
		}
		if err == nil {
			v.seen = sum
			return true, nil
		}
	}
	v.seen = sum
	return false, fmt.Errorf("%s: %w", v.what, err)
}

// take has a value count from now on, unless it is not accepted.
func (v *Value[T]) take(next *T) error {
	if now := v.now.Load(); now != nil && v.accept != nil {
		if err := v.accept(now, next); err != nil {
			v.refused = next
			return err
		}
	}
	v.refused = nil
	v.now.Store(next)
	return nil
}

// read returns the contents of the files, and a digest of them or of why they cannot be read.
func (v *Value[T]) read() (contents [][]byte, sum [sha256.Size]byte, err error) {
	h := sha256.New()
	for _, f := range v.files {
		b, unread := readFile(f)
		if unread != nil {
			err = errors.Join(err, unread)
			b = []byte(unread.Error())
		}
		contents = append(contents, b)
		h.Write(binary.BigEndian.AppendUint64(nil, uint64(len(b))))
		h.Write(b)
	}
	return contents, [sha256.Size]byte(h.Sum(nil)), err
}

func readFile(name string) ([]byte, error) {
	info, err := os.Stat(name)
	switch {
	case err != nil:
		return nil, err
	case info.Size() > largest:
		return nil, fmt.Errorf("%s has %d bytes, more than %d", name, info.Size(), largest)
	}
	return os.ReadFile(name)
}

// Looker is a Value of any kind.
type Looker interface {
	What() string
	Look() (changed bool, err error)
}

// Watch looks at all of them every now and then until ctx ends, and logs what became of it. then is
// called after each of them that has changed, and may be nil.
func Watch(ctx context.Context, r actors.Runtime, log *slog.Logger, all []Looker, then func(Looker)) {
	if len(all) == 0 {
		return
	}
	for r.Wait(Every, ctx.Done()) < 0 {
		for _, v := range all {
			look(log, v, then)
		}
	}
}

func look(log *slog.Logger, v Looker, then func(Looker)) {
	changed, err := v.Look()
	switch {
	case err != nil:
		log.Error("files that were changed cannot be used: what was read before goes on to count", "error", err)
	case changed:
		log.Info("files were changed and count from now on", "what", v.What())
		if then != nil {
			then(v)
		}
	}
}

// Files returns the names in a setting: files, with commas between.
func Files(setting string) (all []string) {
	for name := range strings.SplitSeq(setting, ",") {
		if name = strings.TrimSpace(name); name != "" {
			all = append(all, name)
		}
	}
	return all
}
