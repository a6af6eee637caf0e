package main

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// On Windows, commands that need storage fail with a reference to WSL 2 and modify no files.
func TestStorageCommandsUnsupportedOnWindows(t *testing.T) {
	dir := t.TempDir()
	for _, inside := range []string{"store", "node-1"} {
		if err := os.Mkdir(filepath.Join(dir, inside), 0o750); err != nil {
			t.Fatal(err)
		}
	}
	for _, args := range [][]string{
		{"server", "--listeners", "PLAINTEXT://localhost:9092", "--data.dir", dir},
		{"dev", "--fresh", "--secure", "--data", dir},
		{"storage", "verify", "--dir", dir},
		{"storage", "mark-restored", "--dir", dir},
	} {
		c := rootCommand()
		c.SetOut(io.Discard)
		_, err := run(c, args)
		if !errors.As(err, new(runtimeError)) || !strings.Contains(err.Error(), "WSL 2") {
			t.Errorf("%v: %v", args, err)
		}
		there, _ := filepath.Glob(filepath.Join(dir, "*"))
		deeper, _ := filepath.Glob(filepath.Join(dir, "*", "*"))
		if len(there) != 2 || len(deeper) != 0 {
			t.Errorf("%v modified the directory: %v %v", args, there, deeper)
		}
	}
}
