// Package proptest runs rapid properties with a per-test number of cases, and with a fixed seed in
// the short run. Tests in every layer may import it.
package proptest

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

// Check is like rapid.Check, but generates the given number of cases from longtest.Seed. Obtain that
// number from longtest.Size, so that the long suite runs the test with random seeds.
//
// The test must not be parallel, because rapid only has global settings.
func Check(t *testing.T, cases int, property func(*rapid.T)) {
	t.Helper()

	setDefault(t, "checks", cases)
	setDefault(t, "seed", longtest.Seed(t))
	// A fixed seed reproduces a failure without a file in the source tree.
	setDefault(t, "nofailfile", !longtest.Enabled)

	rapid.Check(t, property)
}

// setDefault changes a rapid setting until the test ends, unless the user has specified it with a
// flag or an environment variable.
func setDefault(t *testing.T, name string, value any) {
	t.Helper()

	setting := flag.Lookup("rapid." + name)
	_, specified := os.LookupEnv("RAPID_" + strings.ToUpper(name))
	flag.Visit(func(f *flag.Flag) { specified = specified || f == setting })
	if specified {
		return
	}

	set := func(text string) {
		if err := setting.Value.Set(text); err != nil {
			t.Fatalf("set -%s: %v", setting.Name, err)
		}
	}
	set(fmt.Sprint(value))
	t.Cleanup(func() { set(setting.DefValue) })
}
