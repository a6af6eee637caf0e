package logmgr

import (
	"encoding/binary"
	"fmt"

	"github.com/troupe-mq/troupe/actors/component/rpc"
	"github.com/troupe-mq/troupe/storage/diskspace"
)

// spaceReport is the disk state that a node sends to its peers.
type spaceReport struct {
	level    diskspace.Level
	headroom int64 // free bytes above the watermark
	// reserved is the number of bytes that the node's compactions have yet to write to each
	// replica.
	reserved int64
	// noImports is set if the disk is too close to its reserve to receive mirrored records.
	noImports bool
}

// spaceReportSize is the encoded size: a level byte, two int64 values and a flag byte.
const spaceReportSize = 1 + 2*8 + 1

// spaceRPC carries the sender's disk space report.
var spaceRPC = rpc.Method[spaceReport, rpc.Empty]{
	Name: "disk-space",
	Request: rpc.Codec[spaceReport]{
		Encode: func(w spaceReport) ([]byte, error) {
			b := binary.BigEndian.AppendUint64([]byte{byte(w.level)}, uint64(w.headroom))
			b = binary.BigEndian.AppendUint64(b, uint64(w.reserved))
			if w.noImports {
				return append(b, 1), nil
			}
			return append(b, 0), nil
		},
		Decode: func(b []byte) (spaceReport, error) {
			if len(b) < spaceReportSize {
				return spaceReport{}, fmt.Errorf("space report has %d bytes, need %d", len(b), spaceReportSize)
			}
			return spaceReport{
				level:     diskspace.Level(b[0]),
				headroom:  int64(binary.BigEndian.Uint64(b[1:])),
				reserved:  int64(binary.BigEndian.Uint64(b[9:])),
				noImports: b[17] != 0,
			}, nil
		},
	},
}
