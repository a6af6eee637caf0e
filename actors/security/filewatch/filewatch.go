// Package filewatch reloads values such as certificates, passwords and signing keys when their
// files change. It polls file contents instead of using OS notifications, which also works for
// swapped symlinks (Kubernetes' ..data), mounts and network file systems.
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

// PollInterval is the interval between checks for changed files.
const PollInterval = 5 * time.Second

// maxFileBytes is the maximum size of a watched file.
const maxFileBytes = 16 << 20

// Value holds the last valid value parsed from a set of files. Get is safe for concurrent use and
// never blocks.
type Value[T any] struct {
	name    string
	files   []string
	parse   func(contents [][]byte) (*T, error)
	current atomic.Pointer[T]
	failure atomic.Pointer[error] // see Err

	mu         sync.Mutex
	lastDigest [sha256.Size]byte // digest of the last contents loaded or rejected
	validate   func(current, next *T) error
	rejected   *T // parsed from those contents but rejected by validate
}

// New loads the initial value from files. name appears in logs and errors.
func New[T any](name string, files []string, parse func(contents [][]byte) (*T, error)) (*Value[T], error) {
	v := &Value[T]{name: name, files: files, parse: parse}
	_, err := v.Reload()
	return v, err
}

// SetValidator sets a function that can reject a replacement value. A rejected value is validated
// again on each Reload, because the result may depend on the time.
func (v *Value[T]) SetValidator(f func(current, next *T) error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.validate = f
}

// Get returns the current value.
func (v *Value[T]) Get() *T { return v.current.Load() }

// Err returns the reason why the files at the latest reload did not replace the value, or nil. It
// never blocks.
func (v *Value[T]) Err() error {
	if err := v.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Name returns the name passed to New.
func (v *Value[T]) Name() string { return v.name }

// Reload rereads the files and reports whether the value changed. Invalid contents leave the value
// unchanged and return an error only the first time.
func (v *Value[T]) Reload() (changed bool, err error) {
	v.mu.Lock()
	defer v.mu.Unlock()

	var sum [sha256.Size]byte
	for range 2 { // retry in case the files were read partway through an update
		var contents [][]byte
		contents, sum, err = v.read()
		if sum == v.lastDigest && v.current.Load() != nil {
			// The files are unchanged, but a rejected value may have become valid; see SetValidator.
			if v.rejected == nil {
				return false, nil
			}
			installErr := v.install(v.rejected)
			return installErr == nil, nil
		}

		var parsed *T
		if err == nil {
			parsed, err = v.parse(contents)
		}

		v.rejected = nil
		if err == nil {
			err = v.install(parsed)
		}
		if err == nil {
			v.lastDigest = sum
			return true, nil
		}
	}

	// Remember the invalid contents, so that the next poll does not report them again.
	v.lastDigest = sum
	v.failure.Store(new(err))
	return false, fmt.Errorf("%s: %w", v.name, err)
}

// install makes next the current value unless the validator rejects it. The caller must hold v.mu.
func (v *Value[T]) install(next *T) error {
	if current := v.current.Load(); current != nil && v.validate != nil {
		if err := v.validate(current, next); err != nil {
			v.rejected = next
			return err
		}
	}

	v.rejected = nil
	v.current.Store(next)
	v.failure.Store(nil)
	return nil
}

// read returns the file contents and a digest that covers both contents and read errors.
func (v *Value[T]) read() (contents [][]byte, sum [sha256.Size]byte, err error) {
	h := sha256.New()
	for _, f := range v.files {
		b, readErr := readFile(f)
		if readErr != nil {
			err = errors.Join(err, readErr)
			b = []byte(readErr.Error())
		}

		contents = append(contents, b)

		// The length distinguishes files whose concatenations are equal.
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
	case info.Size() > maxFileBytes:
		return nil, fmt.Errorf("%s is too large: got %d bytes, maximum is %d", name, info.Size(), maxFileBytes)
	}
	return os.ReadFile(name)
}

// Reloader is a Value of any type.
type Reloader interface {
	Name() string
	Reload() (changed bool, err error)
}

// Watch reloads the values every PollInterval until ctx is canceled, and logs changes and errors.
// It calls onChange, if not nil, for each changed value.
func Watch(ctx context.Context, r actors.Runtime, log *slog.Logger, all []Reloader, onChange func(Reloader)) {
	if len(all) == 0 {
		return
	}
	for r.Wait(PollInterval, ctx.Done()) < 0 {
		for _, v := range all {
			ReloadAndLog(log, v, onChange)
		}
	}
}

// ReloadAndLog performs one step of Watch for v.
func ReloadAndLog(log *slog.Logger, v Reloader, onChange func(Reloader)) {
	changed, err := v.Reload()
	switch {
	case err != nil:
		log.Error("failed to reload changed files; continuing with previous contents", "error", err)
	case changed:
		log.Info("reloaded changed files", "name", v.Name())
		if onChange != nil {
			onChange(v)
		}
	}
}

// Files splits a comma-separated list of paths.
func Files(setting string) (all []string) {
	for name := range strings.SplitSeq(setting, ",") {
		name = strings.TrimSpace(name)
		if name != "" {
			all = append(all, name)
		}
	}
	return all
}
