package carve

import (
	"bytes"
	"fmt"
	"slices"
	"testing"

	"github.com/dgraph-io/badger/v4/table"
	"github.com/dgraph-io/badger/v4/y"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
)

const testKeys = 16

func testKey(i int) string { return fmt.Sprintf("key%02d", i) }

// buildTable returns a table from Badger's builder, with about three keys per block.
func buildTable() []byte {
	b := table.NewTableBuilder(table.Options{BlockSize: 120, TableSize: 1 << 16, BloomFalsePositive: 0.01})
	defer b.Close()
	for i := range testKeys {
		b.Add(y.KeyWithTs([]byte(testKey(i)), 7), y.ValueStruct{Value: []byte(testKey(i))}, 0)
	}
	return b.Finish()
}

func TestCorrectTableRestoresOneBitButNotTwo(t *testing.T) {
	intact := buildTable()
	stride := longtest.Size(13, 1) // odd, to reach every bit position within a byte
	for bit := 0; bit < 8*len(intact); bit += stride {
		data := bytes.Clone(intact)
		flipBit(data, bit)
		if !CorrectTable(data) {
			t.Fatalf("CorrectTable = false after flipping bit %d of %d, want true", bit, 8*len(data))
		}
		if !bytes.Equal(data, intact) {
			t.Fatalf("the table differs from the original after the correction of bit %d", bit)
		}

		flipBit(data, bit)
		flipBit(data, bit^1)
		if CorrectTable(data) {
			t.Fatalf("bits %d and %d were mistaken for one", bit, bit^1)
		}
	}
}

func TestReadTableReportsEveryMissingKey(t *testing.T) {
	intact := buildTable()
	for at := range len(intact) - 20 {
		data := bytes.Clone(intact)
		clear(data[at : at+20])

		found := map[string]bool{}
		lost := ReadTable(data, func(key []byte, v y.ValueStruct) {
			found[string(v.Value)] = bytes.Equal(key, y.KeyWithTs(v.Value, 7))
		})

		if len(found) < testKeys/2 {
			t.Fatalf("zeros at byte %d: found %d keys, want at least %d", at, len(found), testKeys/2)
		}
		for i := range testKeys {
			contains := func(r KeyRange) bool { return r.First <= testKey(i) && testKey(i) <= r.Last }
			if !found[testKey(i)] && !slices.ContainsFunc(lost, contains) {
				t.Fatalf("zeros at byte %d: %s was neither found nor in the lost ranges %q", at, testKey(i), lost)
			}
		}
	}
}
