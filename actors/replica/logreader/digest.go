package logreader

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"github.com/troupe-mq/troupe/raft/partition"
)

// Digest returns the last applied entry and a SHA-256 over index, term and data of every committed
// entry from the first on that is needed. It reads the whole log.
func (l *Log) Digest() (applied uint64, hash string, err error) {
	sum := sha256.New()
	index, err := l.needed()
	if err != nil {
		return 0, "", err
	}
	for index <= l.src.Applied {
		entries, err := l.src.Store.Entries(l.src.Replica, index, l.src.Applied+1, 1<<20)
		if err != nil {
			return 0, "", err
		}
		for _, e := range entries {
			var head [24]byte
			binary.BigEndian.PutUint64(head[:], e.GetIndex())
			binary.BigEndian.PutUint64(head[8:], e.GetTerm())
			binary.BigEndian.PutUint64(head[16:], uint64(len(e.Data)))
			sum.Write(head[:])
			sum.Write(e.Data)
			index = e.GetIndex() + 1
		}
	}
	return l.src.Applied, hex.EncodeToString(sum.Sum(nil)), nil
}

// needed returns the first entry without which records would be missing. It follows from the log
// alone, and so is the same on all replicas: how much below it can be read still depends on where
// the marks lie, and those of other builds lie elsewhere.
func (l *Log) needed() (uint64, error) {
	if l.LogStart < l.src.Cleaned.Upto || l.LogStart == l.HighWatermark {
		return l.src.First, nil // known exactly
	}
	return l.bisect(l.src.First, l.src.Records, func(h partition.Header) bool { return h.BaseOffset > l.LogStart })
}
