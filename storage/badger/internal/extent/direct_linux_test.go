package extent

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"testing"
)

func randomSource(bytes int, cold bool) Source {
	data := make([]byte, bytes)
	rand.Read(data)
	return Source{Parts: [][]byte{data[:1], nil, data[1:]}, Cold: cold}
}

// appendAndVerify appends the sources, and reads them back through the page cache.
func appendAndVerify(t *testing.T, a *Appender, sources ...Source) {
	t.Helper()
	locations, err := a.Append(sources)
	if err != nil {
		t.Fatal(err)
	}

	r := a.dir.NewReader()
	defer r.Close()
	for i, l := range locations {
		got := make([]byte, l.Bytes)
		if err := r.ReadAt(l, got, 0); err != nil {
			t.Errorf("read extent %d at %+v: %v", i, l, err)
		} else if !bytes.Equal(got, bytes.Join(sources[i].Parts, nil)) {
			t.Errorf("extent %d at %+v differs from its source", i, l)
		}
	}
}

func TestAppendMixesColdAndOtherExtents(t *testing.T) {
	a := mustOpen(t, t.TempDir()).NewAppender(1 << 30)
	defer a.Close()

	for range 2 {
		appendAndVerify(t, a,
			randomSource(100_001, false),
			randomSource(1, true),
			randomSource(directBufferBytes+1, true),
			randomSource(blockBytes, false),
			randomSource(blockBytes, true))
	}
	appendAndVerify(t, a, randomSource(directBufferBytes, true))
}

// The page cache still contains the previous content of a reused file.
func TestColdExtentReplacesCachedStaleData(t *testing.T) {
	d := mustOpen(t, t.TempDir())
	a, _ := expireFullFile(t, d)

	appendAndVerify(t, a, randomSource(100_001, true), randomSource(100_001, false))
	appendAndVerify(t, a, randomSource(100_001, true))

	if d.Usage().Spare == 0 {
		t.Error("the expired file was not reused")
	}
}

func TestColdAppendStartsNewFileAfterFailure(t *testing.T) {
	a := mustOpen(t, t.TempDir()).NewAppender(1 << 30)
	defer a.Close()
	appendAndVerify(t, a, randomSource(100_001, true))
	failedFile := a.number

	a.file.Close()
	if a.direct != nil {
		a.direct.file.Close()
	}
	if _, err := a.Append([]Source{randomSource(100_001, true)}); err == nil {
		t.Fatal("append to a closed file succeeded")
	}

	appendAndVerify(t, a, randomSource(100_001, true))
	if a.number == failedFile {
		t.Error("the appender extended a file after a failed write")
	}
}

func TestDirectWriterFallsBackAfterRejectedWrite(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()

	w := openDirect(f)
	if w == nil {
		t.Skip("the temporary directory does not support direct I/O")
	}
	defer w.close()

	// An unaligned write causes the same error as a disk with larger sectors.
	want := []byte("unaligned")
	if err := w.write([][]byte{want}, 0); err != nil {
		t.Fatal(err)
	}

	got, err := os.ReadFile(f.Name())
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, want) {
		t.Errorf("the file contains %q, want %q", got, want)
	}
}
