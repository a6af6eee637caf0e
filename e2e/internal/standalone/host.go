// Package standalone lets ordinary programs use helpers that require a testing.TB, such as
// e2e/internal/cluster.
package standalone

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"
)

// Host implements testing.TB outside a test. Fatal failures panic, and Run converts them to errors.
type Host struct {
	testing.TB // nil; unimplemented methods panic
	name       string
	cleanups   []func()
	failed     bool
}

// failure is the panic value of a fatal failure.
type failure struct{ error }

var errFailed = errors.New("run failed; see the errors above")

// Run calls f with a new Host, then runs its cleanups. It returns an error if f or a cleanup
// failed.
func Run(name string, f func(*Host) error) (err error) {
	h := &Host{name: name}
	defer func() {
		if cleanupErr := h.runCleanups(); err == nil {
			err = cleanupErr
		}
		if err == nil && h.failed {
			err = errFailed
		}
	}()

	return h.catchFailure(func() error { return f(h) })
}

// catchFailure calls f and converts a failure panic to an error.
func (h *Host) catchFailure(f func() error) (err error) {
	defer func() {
		switch cause := recover().(type) {
		case nil:
			h.failed = h.failed || err != nil
		case failure:
			err = cause.error
		default:
			panic(cause)
		}
	}()
	return f()
}

// runCleanups runs all cleanups in reverse order, even if some fail.
func (h *Host) runCleanups() error {
	var errs []error
	for len(h.cleanups) > 0 {
		last := h.cleanups[len(h.cleanups)-1]
		h.cleanups = h.cleanups[:len(h.cleanups)-1]

		errs = append(errs, h.catchFailure(func() error {
			last()
			return nil
		}))
	}
	return errors.Join(errs...)
}

// Helper implements testing.TB. Only the methods used by the e2e packages are implemented.
func (h *Host) Helper()          {}
func (h *Host) Name() string     { return h.name }
func (h *Host) Failed() bool     { return h.failed }
func (h *Host) Cleanup(f func()) { h.cleanups = append(h.cleanups, f) }

// Logf writes a formatted line to stderr.
func (h *Host) Logf(format string, args ...any) { Logf(format, args...) }

// Log writes a line to stderr.
func (h *Host) Log(args ...any) { Logf("%s", formatArgs(args)) }

// Errorf logs a message and marks the run as failed.
func (h *Host) Errorf(format string, args ...any) {
	h.failed = true
	Logf(format, args...)
}

// Error is like Errorf with default formatting.
func (h *Host) Error(args ...any) { h.Errorf("%s", formatArgs(args)) }

// Fatalf aborts the run with a formatted error.
func (h *Host) Fatalf(format string, args ...any) {
	h.failed = true
	panic(failure{fmt.Errorf(format, args...)})
}

// Fatal is like Fatalf with default formatting.
func (h *Host) Fatal(args ...any) { h.Fatalf("%s", formatArgs(args)) }

// FailNow aborts the run without a message.
func (h *Host) FailNow() {
	h.failed = true
	panic(failure{errFailed})
}

func formatArgs(args []any) string { return strings.TrimSuffix(fmt.Sprintln(args...), "\n") }

// Logf writes a progress message to stderr.
func Logf(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }
