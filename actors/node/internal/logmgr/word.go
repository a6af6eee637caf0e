package logmgr

import (
	"encoding/binary"
	"math"

	"github.com/troupe-mq/troupe/actors/node/internal/rpc"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// word is what a node tells the others of its disk.
type word struct {
	level diskspace.Level
	spare int64 // bytes that are free above the mark
	// claimed is what the cleanings that the node leads have yet to write, on each replica's disk.
	claimed int64
}

// wordBytes is how long a word is: a byte for the level and two numbers. Builds of before sent the
// level alone, and read no more.
const wordBytes = 1 + 2*8

// spaceQuestion tells how full the asking node's disk is.
var spaceQuestion = rpc.Method[word, rpc.Empty]{
	Name: "space",
	Request: rpc.Codec[word]{
		Encode: func(w word) ([]byte, error) {
			b := binary.BigEndian.AppendUint64([]byte{byte(w.level)}, uint64(w.spare))
			return binary.BigEndian.AppendUint64(b, uint64(w.claimed)), nil
		},
		Decode: func(b []byte) (word, error) {
			w := word{spare: math.MaxInt64}
			if len(b) > 0 {
				w.level = diskspace.Level(b[0])
			}
			if len(b) >= wordBytes {
				w.spare, w.claimed = int64(binary.BigEndian.Uint64(b[1:])), int64(binary.BigEndian.Uint64(b[9:]))
			}
			return w, nil
		},
	},
}
