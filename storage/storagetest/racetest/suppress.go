//go:build race && unix

package racetest

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
)

// The race detector reads GORACE only at startup, so the test binary replaces itself. Child
// processes inherit the variable.
func init() {
	if strings.Contains(os.Getenv("GORACE"), "suppressions=") {
		return
	}

	for dir, _ := os.Getwd(); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		file := filepath.Join(dir, ".ci", "race-suppressions")
		if _, err := os.Stat(file); err != nil {
			continue
		}

		self, err := os.Executable()
		if err == nil {
			err = os.Setenv("GORACE", os.Getenv("GORACE")+" suppressions='"+file+"'")
		}
		if err == nil {
			err = syscall.Exec(self, os.Args, os.Environ())
		}
		panic(err)
	}
}
