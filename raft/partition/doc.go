// Package partition implements the partition state machine, which tracks offsets, idempotent
// producers, leader epochs and the log start offset.
//
// A log entry has this layout, with big-endian integers:
//
//	0      1         2        4           8          16            24
//	+------+---------+--------+-----------+----------+-------------+----------------+
//	| kind | version | flag,  | batches:4 | base     | max         | record batches |
//	| :1   | :1      | zero:1 |           | offset:8 | timestamp:8 |                |
//	+------+---------+--------+-----------+----------+-------------+----------------+
//
// In a KindRecords entry, base offset is the offset of the first record, and max timestamp covers
// the entire log up to and including the entry. The batches are served to consumers unchanged. A
// KindTrim entry has the new log start as its base offset, and optionally an 8-byte reclaimable
// index (see StageRelease). A KindClock entry carries the leader's time (see clockEntry).
//
// Log compaction only appends (ADR 11). The leader scans the records below an offset, appends the
// survivors with their original offsets as KindRetained entries, and finishes with a
// KindCompactionEnd entry. Once that is applied, the retained entries replace the scanned range,
// which becomes reclaimable. A retained entry's base offset is the first offset that it covers, and
// its flag marks the first entry of a compaction. The end entry's base offset is the end of the
// scanned range, and five 8-byte integers follow its header (see compactionEnd.encode).
//
// A KindImport entry contains an ImportState as varints, and its base offset is the log end offset.
// Imported batches are stored in ordinary KindRecords entries (ADR 28).
//
// A KindRemote entry contains the operation byte and the references of a RemoteUpdate, whose offset
// is the base offset.
//
// Only the leader assigns offsets, in Partition.Stage, before proposing. DiscardStagedEntries reverts entries
// that Raft did not accept. Start with partition.go, which describes the applied, appended and
// staged states, then read stage.go and entry.go.
package partition
