package restoremark

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/troupe-mq/troupe/storage"
)

func TestGoldenRecord(t *testing.T) {
	const golden = `{"Count":2,"MovedAt":1,"Learned":{"3":"host:9093"}}`
	want := Record{Count: 2, MovedAt: 1, Learned: map[storage.NodeID]string{3: "host:9093"}}
	dir := t.TempDir()

	if err := Write(dir, want); err != nil {
		t.Fatal(err)
	}

	if data, err := os.ReadFile(filepath.Join(dir, "RESTORES")); err != nil || string(data) != golden {
		t.Errorf("got the file %s, %v; want %s", data, err, golden)
	}
	if got, err := Read(dir); err != nil || !got.Equal(want) {
		t.Errorf("got %+v, %v; want %+v", got, err, want)
	}
}

// A corrupt record must not turn a copy into the original.
func TestOnlyMissingFileMeansUnmarked(t *testing.T) {
	dir := t.TempDir()
	if got, err := Read(dir); err != nil || !got.Equal(Record{}) {
		t.Errorf("without a file: got %+v, %v; want the zero record", got, err)
	}

	if err := os.WriteFile(filepath.Join(dir, FileName), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(dir); err == nil || !strings.Contains(err.Error(), "copy it from another node") {
		t.Errorf("with an empty file: got the error %v, want the remedy", err)
	}
}
