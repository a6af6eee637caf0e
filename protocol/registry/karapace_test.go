package registry

import "testing"

func TestEmptyValueDeletesPermanently(t *testing.T) {
	l := newTestLog(t)
	v := l.expect(0, registration("s", "a"))
	l.append(Record{Key: v.key().encode(), Value: []byte{}})
	if l.NumVersions() != 0 {
		t.Errorf("the version remains: %s", l.dump())
	}
	l.compactAndReplay()
}

func TestLookupFindsTextThatWasStoredSorted(t *testing.T) {
	l := newTestLog(t)
	sorted := l.expect(0, registration("sorted", "a b c"))
	v, err := l.Lookup("sorted", Schema{Text: "c a b"}, Search{Filter: Live}, wordFormats{})
	if err != nil || v.ID != sorted.ID {
		t.Errorf("got %+v, want ID %d (error: %v)", v, sorted.ID, err)
	}
	l.expect(0, registration("unsorted", "b a c"))
	if v := l.expect(0, registration("unsorted", "c a b")); v.Number != 2 {
		t.Errorf("got version %d without normalization, want 2", v.Number)
	}
}
