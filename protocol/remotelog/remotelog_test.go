package remotelog

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/storage/storagetest/goldentest"
)

func testBatch(offset int64, epoch int32, valueBytes int) batch.Batch {
	b := batch.Build([]batch.Record{{Timestamp: 1000 + offset, Value: make([]byte, valueBytes)}})
	b.SetBaseOffset(offset)
	b.SetLeaderEpoch(epoch)
	return b
}

func buildSegment(t testing.TB, batches ...batch.Batch) ([]byte, Ref) {
	w := NewBuilder(10, nil)
	for _, b := range batches {
		if err := w.Add(b); err != nil {
			t.Fatal(err)
		}
		if w.Add(b) == nil {
			t.Fatal("Add accepted a repeated batch")
		}
	}
	return w.Finish(20, []Aborted{{7, 3, 25}})
}

func TestSegmentRoundTrip(t *testing.T) {
	batches := []batch.Batch{
		testBatch(10, 1, 5), testBatch(11, 1, 5), testBatch(15, 2, BlockBytes), testBatch(16, 2, 5),
	}
	object, ref := buildSegment(t, batches...)
	x, data, err := ParseSegment(object)
	if err != nil || !bytes.Equal(data, slices.Concat(batches...)) {
		t.Fatalf("ParseSegment returned different batches, error %v", err)
	}
	if !slices.Equal(x.Epochs, []Epoch{{1, 10}, {2, 15}}) || !slices.Equal(x.Aborted, []Aborted{{7, 3, 25}}) ||
		ref.MaxTimestamp != 1016 || ref.End != 20 {
		t.Errorf("index %+v, reference %+v", x, ref)
	}
	for offset, want := range map[int64]int{10: 0, 11: 0, 12: 1, 16: 2, 17: 3} {
		if got := x.FindBlock(offset); got != want {
			t.Errorf("FindBlock(%d) = %d, want %d", offset, got, want)
		}
	}
	if got, err := ParseIndex(ref, object[ref.Bytes:]); err != nil || !reflect.DeepEqual(got, x) {
		t.Errorf("ParseIndex = %+v, %v, want %+v", got, err, x)
	}
	ref.Start++
	if _, err := ParseIndex(ref, object[ref.Bytes:]); !errors.Is(err, ErrCorrupt) {
		t.Errorf("ParseIndex with another segment's reference = %v, want ErrCorrupt", err)
	}
}

func TestObjectsDetectCorruptionAndTruncation(t *testing.T) {
	segment, ref := buildSegment(t, testBatch(10, 1, 5))
	ref.Key = "k"
	page, pageRef := EncodePage(Manifest{ref})
	check := func(object []byte, parse func([]byte) error) {
		for i := range object {
			changed := bytes.Clone(object)
			changed[i] ^= 1
			if parse(changed) == nil || parse(object[:i]) == nil {
				t.Errorf("a change or truncation at byte %d of %d was not detected", i, len(object))
			}
		}
	}
	check(segment, func(b []byte) error { _, _, err := ParseSegment(b); return err })
	check(page, func(b []byte) error { _, err := ParsePage(pageRef, b); return err })
}

// Two copies of a cluster can upload valid objects with the same offsets, sizes and timestamps.
func TestReferenceIdentifiesContent(t *testing.T) {
	build := func(value string) (segment, page []byte, segmentRef, pageRef Ref) {
		b := batch.Build([]batch.Record{{Value: []byte(value)}})
		b.SetBaseOffset(10)
		segment, segmentRef = buildSegment(t, b)
		segmentRef.Key = "k"
		page, pageRef = EncodePage(Manifest{segmentRef})
		return segment, page, segmentRef, pageRef
	}
	segment, page, ref, pageRef := build("original")
	otherSegment, otherPage, other, otherPageRef := build("the copy")
	_, segmentErr := ParseIndex(ref, segment)
	if _, err := ParsePage(pageRef, page); err != nil || segmentErr != nil {
		t.Fatal(err, segmentErr)
	}
	ref.IndexBytes, pageRef.IndexBytes = other.IndexBytes, otherPageRef.IndexBytes
	_, segmentErr = ParseIndex(ref, otherSegment)
	_, pageErr := ParsePage(pageRef, otherPage)
	other.IndexBytes++
	_, sizeErr := ParseIndex(other, otherSegment)
	for name, err := range map[string]error{"segment": segmentErr, "page": pageErr, "index size": sizeErr} {
		if !errors.Is(err, ErrCorrupt) {
			t.Errorf("different %s: error = %v, want ErrCorrupt", name, err)
		}
	}
}

// Buckets outlive builds, so these encodings must never change.
func TestGoldenEncodings(t *testing.T) {
	segment, ref := buildSegment(t, testBatch(10, 1, 5))
	ref.Key, ref.Created = "k", 2000
	page, _ := EncodePage(Manifest{ref})
	for want, got := range map[string][]byte{
		"142802920116e40fc0f0c8c808020214020e063200000014b8ed91940000000254525347":     segment[ref.Bytes:],
		"02026b001428920148e40fa01fa4ad80d9b3c9de8c6c00000016f7808cda0000000254524d46": page,
	} {
		goldentest.CheckHex(t, got, want)
	}
}

func TestManifestStaysBounded(t *testing.T) {
	const segments = 2500
	var m Manifest
	pages := map[string][]byte{}
	load := func(r Ref) (Manifest, error) { return ParsePage(r, pages[r.Key]) }
	for i := range int64(segments) {
		m = append(m, Ref{Key: "segment", Start: 10 * i, End: 10*i + 10, Bytes: 1, IndexBytes: 20})
		for children := m.NextPage(); children != nil; children = m.NextPage() {
			object, page := EncodePage(children)
			page.Key = Name{Start: page.Start, End: page.End, Level: page.Level}.String()
			pages[page.Key] = object
			if _, ok := m.From(children[1].Start).WithPage(page); !ok {
				t.Fatal("WithPage failed after a concurrent trim")
			}
			m, _ = m.WithPage(page)
			if _, ok := m.WithPage(page); ok {
				t.Fatal("WithPage applied a page twice")
			}
		}
		if len(m) > 3*PageRefs || m.Bytes() != i+1 {
			t.Fatalf("%d segments need %d references with %d bytes", i+1, len(m), m.Bytes())
		}
	}
	next := int64(50)
	err := m.Walk(55, load, func(r Ref) bool {
		if got, _, _ := m.Find(next+9, 0, load); r.Start != next || got != r {
			t.Fatalf("at offset %d, Walk returned %+v and Find returned %+v", next, r, got)
		}
		next = r.End
		return true
	})
	if err != nil || next != 10*segments {
		t.Errorf("Walk ended at %d with error %v", next, err)
	}
	clear(pages)
	if m.Walk(0, load, func(Ref) bool { return true }) == nil {
		t.Error("Walk skipped a missing page")
	}
}

func TestNameRoundTrip(t *testing.T) {
	for _, want := range []Name{{8, 19, 3, 0xabe, 0, 0}, {0, 1 << 62, 70000, 1 << 63, 1<<64 - 1, 2}} {
		key := PartitionDir("cluster", [16]byte{1}, 4) + want.String()
		if got, ok := ParseName(key); !ok || got != want {
			t.Errorf("ParseName(%s) = %+v, %t", key, got, ok)
		}
		if _, ok := ParseName(key + ".bak"); ok {
			t.Errorf("ParseName accepted %s.bak", key)
		}
	}
}

func FuzzMetadataSection(f *testing.F) {
	object, ref := buildSegment(f, testBatch(10, 1, 5))
	f.Add(object[ref.Bytes : len(object)-footerBytes])
	f.Fuzz(func(_ *testing.T, section []byte) {
		_, _, _ = ParseSegment(appendFooter(slices.Concat(object[:ref.Bytes], section), int(ref.Bytes), segmentMagic))
		_, _, _ = DecodeManifest(section)
	})
}
