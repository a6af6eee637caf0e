package cli

import (
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestInputHasABound(t *testing.T) {
	const most = 1 << 20
	if _, err := ReadInput("-", rand.Reader, most); err == nil || !strings.Contains(err.Error(), "more than 1 MiB") {
		t.Errorf("input without an end: %v", err)
	}
	file := filepath.Join(t.TempDir(), "list")
	for _, size := range []int{0, most, most + 1} {
		if err := os.WriteFile(file, make([]byte, size), 0o600); err != nil {
			t.Fatal(err)
		}
		text, err := ReadInput(file, nil, most)
		if whole := err == nil && len(text) == size; whole != (size <= most) || err != nil && text != nil {
			t.Errorf("of %d bytes %d are read: %v", size, len(text), err)
		}
	}
}
