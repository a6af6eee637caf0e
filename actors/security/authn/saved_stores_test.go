package authn

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"testing"
)

func TestSavedStoresFormat(t *testing.T) {
	const name, value = "listener.name.ssl.ssl.keystore.location", "/new.p12"
	golden, s := openSavedStores("testdata", "SSL"), openSavedStores(t.TempDir(), "SSL")
	if golden.settings[name] != value {
		t.Errorf("got settings %v from the golden file", golden.settings)
	}
	err := s.update(map[string]string{name: value, "listener.name.other.ssl.key.password": "x", "max.connections": "1"})
	got, _ := os.ReadFile(s.path)
	if want, _ := os.ReadFile(golden.path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got file %s (%v), want %s", got, err, want)
	}
	err = s.update(nil)
	if _, statErr := os.Stat(s.path); err != nil || !errors.Is(statErr, fs.ErrNotExist) {
		t.Errorf("the file remains after the settings were deleted: %v", err)
	}
}
