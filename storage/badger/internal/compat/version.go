package compat

import (
	"cmp"
	"fmt"
	"runtime/debug"

	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/modversion"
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
	err := cmp.Or(modversion.Check(debug.Module{Path: badgerModule, Version: testedVersion}, badger.Open), errLayout)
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

// Check returns an error unless the binary contains the tested Badger version, all private fields
// have the expected names and types, and the variable for the MANIFEST sync hook exists.
func Check() error { return errUnsupported }
