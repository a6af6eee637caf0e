package objstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/url"
	"os"
	"path"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/troupe-mq/troupe/storage/dirsync"
)

const (
	// uploadDir contains incomplete writes. Listings omit it.
	uploadDir = ".uploads"
	// staleUploadAge is the age at which an incomplete write is attributed to a crashed process.
	staleUploadAge = 24 * time.Hour
	// maxRenameAttempts bounds the retries of a Put whose directory is removed by a concurrent
	// Delete.
	maxRenameAttempts = 10
)

// dirBucket stores each object as a file. Several processes may share the directory.
type dirBucket struct {
	root       string
	watchdog   *watchdog
	rootSynced *atomic.Bool // the path to root is durable
}

// FileURL returns the URL of the bucket in the directory with the given absolute path.
func FileURL(dir string) string {
	urlPath := "/" + strings.TrimPrefix(filepath.ToSlash(dir), "/")
	return (&url.URL{Scheme: "file", Path: urlPath}).String()
}

func openDirURL(ctx context.Context, u *url.URL) (Bucket, error) {
	root := filepath.FromSlash(u.Path)
	if runtime.GOOS == "windows" {
		root = strings.TrimPrefix(root, `\`)
	}
	if u.Host != "" || u.RawQuery != "" || !filepath.IsAbs(root) {
		return nil, errors.New("expected an absolute path without parameters, such as file:///mnt/bucket")
	}

	b := dirBucket{root: filepath.Clean(root), watchdog: &watchdog{}, rootSynced: new(atomic.Bool)}
	if ctx.Value(readOnlyKey{}) != nil {
		return b, nil
	}

	ctx, cancel := context.WithTimeout(ctx, time.Second) // A hung mount must not prevent startup.
	defer cancel()
	_, _ = watch(ctx, b.watchdog, func() (any, error) {
		b.removeStaleUploads()
		return nil, nil
	})
	return b, nil
}

// removeStaleUploads ignores errors, because the next process that opens the bucket tries again.
func (b dirBucket) removeStaleUploads() {
	entries, _ := os.ReadDir(b.path(uploadDir))
	for _, e := range entries {
		if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > staleUploadAge {
			_ = os.Remove(b.path(path.Join(uploadDir, e.Name())))
		}
	}
}

func (b dirBucket) path(key string) string { return filepath.Join(b.root, filepath.FromSlash(key)) }

// checkRequest rejects a canceled request and a key that could escape the directory.
func checkRequest(ctx context.Context, key string) error {
	if _, err := filepath.Localize(key); err != nil || key == "." {
		return fmt.Errorf("invalid key %q", key)
	}
	return ctx.Err()
}

func (b dirBucket) Put(ctx context.Context, key string, data []byte) error {
	_, err := watch(ctx, b.watchdog, func() (any, error) { return nil, b.put(ctx, key, data) })
	return WrapError("write", key, err)
}

func (b dirBucket) put(ctx context.Context, key string, data []byte) error {
	if err := checkRequest(ctx, key); err != nil {
		return err
	}
	if err := b.createRoot(); err != nil {
		return err
	}

	f, err := os.CreateTemp(b.path(uploadDir), "")
	if err != nil {
		return err
	}
	// Sync before the rename, or a power loss could leave an incomplete object under its final key.
	err = errors.Join(writeSynced(ctx, f, data), f.Close(), ctx.Err())
	if err == nil {
		err = renameInto(f.Name(), b.path(key))
	}
	if err != nil {
		return errors.Join(err, os.Remove(f.Name()))
	}

	// The caller may delete its own copy once Put returns, so the rename must be durable. renameInto may have
	// created any directory on the path.
	for dir := key; dir != "." && err == nil; {
		dir = path.Dir(dir)
		err = dirsync.Entries(b.path(dir))
	}
	return err
}

// syncWriter is the part of os.File that writeSynced uses.
type syncWriter interface {
	io.Writer
	Sync() error
}

// A write that is synced within fastSyncTime is followed by one that is stepGrowth times as large.
const (
	fastSyncTime = 2 * time.Second
	stepGrowth   = 4
)

// writeSynced writes and syncs data in steps. On a network file system, a write only fills the page
// cache, so a single sync would hide the progress of the whole transfer. The steps grow while they
// are fast, so that a fast disk needs few syncs.
func writeSynced(ctx context.Context, f syncWriter, data []byte) error {
	for step := maxStepBytes; ; {
		start := time.Now()
		n, err := f.Write(data[:min(step, len(data))])
		err = errors.Join(err, f.Sync(), ctx.Err())
		if err != nil {
			return err
		}

		ReportProgress(ctx, n)
		data = data[n:]
		if len(data) == 0 {
			return nil
		}

		if time.Since(start) < fastSyncTime {
			step *= stepGrowth
		}
	}
}

// renameInto renames a file and creates the target's directory if necessary.
func renameInto(from, to string) (err error) {
	for range maxRenameAttempts {
		if err = os.MkdirAll(filepath.Dir(to), 0o700); err == nil {
			err = os.Rename(from, to)
		}
		if !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrExist) {
			break
		}
	}
	return err
}

// createRoot durably creates the bucket's directory, and the upload directory in it.
func (b dirBucket) createRoot() error {
	if _, err := os.Stat(b.path(uploadDir)); err == nil && b.rootSynced.Load() {
		return nil
	}

	// Clear the flag first, or a concurrent Put could rely on a recreated root that is not yet durable.
	b.rootSynced.Store(false)
	if err := os.MkdirAll(b.path(uploadDir), 0o700); err != nil {
		return err
	}
	if err := dirsync.Ancestors(b.root); err != nil {
		return err
	}

	b.rootSynced.Store(true)
	return nil
}

func (b dirBucket) Get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	data, err := watch(ctx, b.watchdog, func() ([]byte, error) { return b.get(ctx, key, offset, length) })
	if errors.Is(err, fs.ErrNotExist) {
		err = ErrNotFound
	}
	return data, WrapError("read", key, err)
}

func (b dirBucket) get(ctx context.Context, key string, offset, length int64) ([]byte, error) {
	if err := checkRequest(ctx, key); err != nil {
		return nil, err
	}

	f, err := os.Open(b.path(key))
	if err != nil {
		return nil, err
	}
	defer f.Close()

	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if length, err = RangeLength(info.Size(), offset, length); err != nil {
		return nil, err
	}

	data := make([]byte, length)
	if _, err := io.ReadFull(ProgressReader(ctx, io.NewSectionReader(f, offset, length)), data); err != nil {
		return nil, err
	}
	return data, nil
}

// children returns the sorted keys and prefixes directly under prefix.
func (b dirBucket) children(ctx context.Context, prefix string) ([]string, error) {
	if err := checkRequest(ctx, prefix+"key"); err != nil {
		return nil, err
	}

	entries, err := watch(ctx, b.watchdog, func() ([]fs.DirEntry, error) { return os.ReadDir(b.path(prefix)) })
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, err
	}

	var keys []string
	for _, e := range entries {
		switch key := prefix + e.Name(); {
		case key == uploadDir:
			// Incomplete writes are not objects.
		case e.IsDir():
			keys = append(keys, key+"/")
		default:
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys, nil
}

func (b dirBucket) List(ctx context.Context, prefix string, visit func(Object) bool) error {
	_, err := b.walk(ctx, prefix, visit)
	return WrapError("list", prefix, err)
}

// walk visits a key or all objects under a prefix.
func (b dirBucket) walk(ctx context.Context, key string, visit func(Object) bool) (more bool, err error) {
	if key != "" && !strings.HasSuffix(key, "/") {
		info, err := watch(ctx, b.watchdog, func() (fs.FileInfo, error) { return os.Stat(b.path(key)) })
		if errors.Is(err, fs.ErrNotExist) {
			return true, nil // deleted concurrently
		}
		if err != nil {
			return false, err
		}
		return visit(Object{Key: key, Size: info.Size()}), nil
	}

	children, err := b.children(ctx, key)
	for _, child := range children {
		if more, err := b.walk(ctx, child, visit); !more {
			return false, err
		}
	}
	return err == nil, err
}

func (b dirBucket) ListDirs(ctx context.Context, prefix string) ([]string, error) {
	keys, err := b.children(ctx, prefix)
	isObject := func(key string) bool { return !strings.HasSuffix(key, "/") }
	return slices.DeleteFunc(keys, isObject), WrapError("list", prefix, err)
}

func (b dirBucket) Delete(ctx context.Context, key string) error {
	_, err := watch(ctx, b.watchdog, func() (any, error) { return nil, b.remove(ctx, key) })
	return WrapError("delete", key, err)
}

func (b dirBucket) remove(ctx context.Context, key string) error {
	err := checkRequest(ctx, key)
	if err == nil {
		err = os.Remove(b.path(key))
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	for dir := path.Dir(key); dir != "."; dir = path.Dir(dir) {
		if os.Remove(b.path(dir)) != nil {
			break // The directory is not empty.
		}
	}
	return nil
}

func (dirBucket) Close() error { return nil }
