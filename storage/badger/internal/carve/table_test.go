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
		if !CorrectTable(data) || !bytes.Equal(data, intact) {
			t.Fatalf("bit %d of %d was not corrected", bit, 8*len(data))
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
		data, found := bytes.Clone(intact), map[string]bool{}
		clear(data[at : at+20])
		lost := ReadTable(data, func(key []byte, v y.ValueStruct) {
			found[string(v.Value)] = bytes.Equal(key, y.KeyWithTs(v.Value, 7))
		})
		for i := range testKeys {
			contains := func(r KeyRange) bool { return r.First <= testKey(i) && testKey(i) <= r.Last }
			if len(found) < testKeys/2 || !found[testKey(i)] && !slices.ContainsFunc(lost, contains) {
				t.Fatalf("zeros at byte %d: got keys %v and lost ranges %q", at, found, lost)
			}
		}
	}
}
