package compat

import (
	"cmp"
	"errors"
	"fmt"
	"path"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/dgraph-io/badger/v4"
)

const (
	badgerModule = "github.com/dgraph-io/badger/v4"
	// testedVersion is the only supported Badger version. Follow ADR 9 before changing it.
	testedVersion = "v4.9.6"
)

// errUnsupported is the result of Check. It does not change after package initialization.
var errUnsupported error

// The hook is a global variable that Badger reads without synchronization. Installing it when a
// store opens would race with any Badger database that the embedding application already uses.
func init() {
	info, _ := debug.ReadBuildInfo()
	err := cmp.Or(checkVersion(info, badgerSourceDir()), errLayout)
	if err == nil {
		err = installManifestHook()
	}

	if err != nil {
		errUnsupported = fmt.Errorf("unsupported Badger build: %w; disk storage requires unmodified Badger %s, "+
			"because its protection against data loss depends on Badger internals; "+
			"run \"go mod edit -replace %[3]s=%[3]s@%[2]s && go mod tidy\" and rebuild, or use in-memory storage",
			err, testedVersion, badgerModule)
	}
}

// Check returns an error unless the binary contains the tested Badger version and all private
// fields have the expected types.
func Check() error { return errUnsupported }

// checkVersion verifies the Badger version in info, which may be nil. The build information of most
// test binaries lists no dependencies, so it falls back to Badger's source directory, whose name
// includes the version if it is in the module cache.
func checkVersion(info *debug.BuildInfo, sourceDir string) error {
	if info == nil {
		info = &debug.BuildInfo{}
	}

	for _, dep := range info.Deps {
		if dep.Path == badgerModule {
			return checkModule(cmp.Or(dep.Replace, dep))
		}
	}

	if _, version, ok := strings.Cut(sourceDir, badgerModule+"@"); ok {
		return checkModule(&debug.Module{Path: badgerModule, Version: version})
	}
	if strings.HasSuffix(info.Path, ".test") && strings.HasSuffix(sourceDir, "/vendor/"+badgerModule) {
		// A vendored test binary records no version. The application's production binary does.
		return nil
	}
	return fmt.Errorf("cannot determine the version of the Badger source in %q", sourceDir)
}

func checkModule(m *debug.Module) error {
	switch {
	case m.Path != badgerModule:
		return errors.New(badgerModule + " is replaced by " + m.Path)
	case m.Version != testedVersion:
		return fmt.Errorf("the binary contains untested version %s", m.Version)
	}
	return nil
}

// badgerSourceDir returns the directory from which Badger was compiled, or "" if it is unknown.
func badgerSourceDir() string {
	fn := runtime.FuncForPC(reflect.ValueOf(badger.Open).Pointer())
	if fn == nil {
		return ""
	}
	file, _ := fn.FileLine(fn.Entry())
	return path.Dir(file)
}
