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
	golden, goldenErr := openSavedStores("testdata", "SSL")
	s, err := openSavedStores(t.TempDir(), "SSL")
	if err = errors.Join(goldenErr, err); err != nil || golden.settings[name] != value {
		t.Errorf("got settings %v from the golden file (%v)", golden.settings, err)
	}
	err = s.update(map[string]string{name: value, "listener.name.other.ssl.key.password": "x", "max.connections": "1"})
	got, _ := os.ReadFile(s.path)
	if want, _ := os.ReadFile(golden.path); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got file %s (%v), want %s", got, err, want)
	}
	err = s.update(nil)
	if _, statErr := os.Stat(s.path); err != nil || !errors.Is(statErr, fs.ErrNotExist) {
		t.Errorf("the file remains after the settings were deleted: %v", err)
	}
}

func TestUnusableSavedStoresAreReported(t *testing.T) {
	for _, text := range []string{`{"version":1,"sett`, `{"version":2,"settings":{"a":"b"}}`} {
		dir := t.TempDir()
		if err := os.WriteFile(dir+"/tls-ssl.json", []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		if s, err := openSavedStores(dir, "SSL"); err == nil || len(s.settings) > 0 {
			t.Errorf("%s: got settings %v and error %v", text, s.settings, err)
		}
	}
}
