package audit

import (
	"bufio"
	"errors"
	"log/slog"
	"os"
	"time"
)

// file is the one that lines go to. It belongs to one goroutine.
type file struct {
	path string
	f    *os.File
	out  *bufio.Writer
	told time.Time // when the log was told last that it cannot be written
}

// tellAgain is how often the log says that the file cannot be written.
const tellAgain = time.Minute

func openFile(path string) (*file, error) {
	f := &file{path: path}
	return f, f.open()
}

// open makes the file anew; if that fails, the one before is still there.
func (f *file) open() error {
	opened, err := os.OpenFile(f.path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err == nil {
		f.f, f.out = opened, bufio.NewWriter(opened)
	}
	return err
}

// writeAll writes lines until there are no more. They are in the file as soon as no other waits; in
// the one before, wherever it is now, for as long as a new one cannot be made.
func (f *file) writeAll(lines <-chan []byte, log *slog.Logger) error {
	for line := range lines {
		if err := f.follow(); err != nil {
			f.complain(log, err)
		}
		_, err := f.out.Write(line)
		if err == nil && len(lines) == 0 {
			err = f.out.Flush()
		}
		if err != nil {
			f.out.Reset(f.f) // a buffer that has failed writes nothing any more
			f.complain(log, err)
		}
	}
	return errors.Join(f.out.Flush(), f.f.Close())
}

// follow makes the file anew if it was moved away, as those do who rotate logs.
func (f *file) follow() error {
	if f.out.Buffered() > 0 {
		return nil // looked at for the line before
	}
	own, err := f.f.Stat()
	if err != nil {
		return err
	}
	if there, err := os.Stat(f.path); err == nil && os.SameFile(own, there) {
		return nil
	}
	old := f.f
	if err := f.open(); err != nil {
		return err
	}
	return old.Close()
}

// complain tells that lines are missing where they should be.
func (f *file) complain(log *slog.Logger, err error) {
	if now := time.Now(); now.Sub(f.told) >= tellAgain {
		f.told = now
		log.Error("the audit log cannot be written: decisions are missing in it", "file", f.path, "error", err)
	}
}
