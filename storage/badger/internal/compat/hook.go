package compat

import (
	"errors"
	"os"
	"path/filepath"
	"sync"
	_ "unsafe" // for go:linkname

	"github.com/dgraph-io/badger/v4"
)

// syncFunc aliases the variable through which Badger syncs the MANIFEST. If Badger no longer
// defines the variable, the program still links and syncFunc is nil.
//
//go:linkname syncFunc github.com/dgraph-io/badger/v4.syncFunc
var syncFunc func(*os.File) error

// manifestHooks maps a MANIFEST path to its func(*os.File) error.
var manifestHooks sync.Map

func installManifestHook() error {
	original := syncFunc
	if original == nil {
		return errors.New("variable badger.syncFunc does not exist")
	}

	syncFunc = func(manifest *os.File) error {
		if hook, ok := manifestHooks.Load(manifest.Name()); ok {
			return hook.(func(*os.File) error)(manifest)
		}
		return original(manifest)
	}
	return nil
}

// InterceptManifestSync replaces the fsync of the MANIFEST in dir with hook until remove is called.
// Badger calls hook with the MANIFEST locked, after writing a change set and before deleting the
// tables that the change set removes. Databases in other directories are unaffected.
func InterceptManifestSync(dir string, hook func(manifest *os.File) error) (remove func()) {
	path := filepath.Join(dir, badger.ManifestFilename)
	manifestHooks.Store(path, hook)
	return func() { manifestHooks.Delete(path) }
}
