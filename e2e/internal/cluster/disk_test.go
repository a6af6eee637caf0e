package cluster

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestBitFlipExplainsShortFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "00000001.ext")
	if err := os.WriteFile(path, []byte("short"), 0o600); err != nil {
		t.Fatal(err)
	}

	err := BitFlip{File: path, At: 5}.apply()

	want := path + " has 5 bytes, too few for offset 5"
	if err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got error %v, want %q", err, want)
	}
}
