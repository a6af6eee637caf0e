// Package modversion verifies the version of a dependency whose internals Troupe relies on. The
// version in go.mod is only a minimum, so an application that embeds Troupe can select another.
package modversion

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"runtime"
	"runtime/debug"
	"strings"
)

// Check returns an error unless the binary contains the wanted module version, rather than another
// version, a fork or a local copy. It accepts a replace directive that pins the original module to
// that version. fn is any function of that module.
func Check(want debug.Module, fn any) error {
	info, _ := debug.ReadBuildInfo()
	f := runtime.FuncForPC(reflect.ValueOf(fn).Pointer())
	sourceFile, _ := f.FileLine(f.Entry())
	return checkBuild(want, cmp.Or(info, &debug.BuildInfo{}), sourceFile)
}

// checkBuild verifies the version in info. The build information of most test binaries lists no
// dependencies, so it falls back to the path of a source file, which includes the version if the
// file is in the module cache.
func checkBuild(want debug.Module, info *debug.BuildInfo, sourceFile string) error {
	for _, dep := range info.Deps {
		if dep.Path == want.Path {
			return checkModule(want, cmp.Or(dep.Replace, dep))
		}
	}

	if _, rest, ok := strings.Cut(sourceFile, want.Path+"@"); ok {
		version, _, _ := strings.Cut(rest, "/")
		return checkModule(want, &debug.Module{Path: want.Path, Version: version})
	}
	if strings.HasSuffix(info.Path, ".test") && strings.Contains(sourceFile, "/vendor/"+want.Path+"/") {
		// A vendored test binary records no version. The application's production binary does.
		return nil
	}
	return fmt.Errorf("cannot determine the version of the source file %q", sourceFile)
}

func checkModule(want debug.Module, got *debug.Module) error {
	switch {
	case got.Path != want.Path:
		return errors.New(want.Path + " is replaced by " + got.Path)
	case got.Version != want.Version:
		return fmt.Errorf("the binary contains untested version %s", got.Version)
	}
	return nil
}
