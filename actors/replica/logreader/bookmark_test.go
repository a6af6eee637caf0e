package logreader

import "testing"

func TestFastReaderDoesNotEvictOtherBookmarks(t *testing.T) {
	var b bookmarks
	b.record(readRange{bookmark{8, 1}, bookmark{16, 2}})
	for offset := int64(100); offset < 200; offset++ {
		b.record(readRange{bookmark{offset, uint64(offset)}, bookmark{offset + 1, uint64(offset + 1)}})
	}
	for offset, want := range map[int64]uint64{8: 1, 16: 2, 150: 0, 200: 200} {
		if _, got := b.find(offset); got != want {
			t.Errorf("index of offset %d = %d, want %d", offset, got, want)
		}
	}
}
