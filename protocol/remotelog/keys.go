package remotelog

import (
	"fmt"
	"path"
	"strings"
)

// ClusterDir returns the key prefix of a cluster's tiered objects. Only the cluster with that owner
// ID writes or deletes them.
func ClusterDir(ownerID string) string { return ownerID + "/tiered/" }

// TopicDir returns the key prefix of a topic's tiered objects.
func TopicDir(ownerID string, topicID [16]byte) string {
	return fmt.Sprintf("%s%x/", ClusterDir(ownerID), topicID)
}

// PartitionDir returns the key prefix of a partition's tiered objects.
func PartitionDir(ownerID string, topicID [16]byte, partition int32) string {
	return fmt.Sprintf("%s%d/", TopicDir(ownerID, topicID), partition)
}

// ParsePartition returns the topic ID and the partition of the directory that contains key. ok is
// false if key is not in a PartitionDir.
func ParsePartition(key string) (topicID [16]byte, partition int32, ok bool) {
	ownerID, rest, _ := strings.Cut(key, "/")
	var id []byte
	if _, err := fmt.Sscanf(rest, "tiered/%x/%d/", &id, &partition); err != nil {
		return topicID, 0, false
	}

	copy(topicID[:], id)
	return topicID, partition, partition >= 0 && strings.HasPrefix(key, PartitionDir(ownerID, topicID, partition))
}

// Name is the last element of an object key. Names sort by start offset.
type Name struct {
	Start, End int64
	Epoch      int32  // leader epoch of the uploader
	Nonce      uint64 // unique among the uploads of one leader
	Digest     uint64 // Ref.Digest, so that different content never has the same key
	Level      int
}

// String returns the encoded name.
func (n Name) String() string {
	extension := "seg"
	if n.Level > 0 {
		extension = fmt.Sprintf("%d.man", n.Level)
	}
	return fmt.Sprintf("%020d-%020d-%d-%016x-%016x.%s", n.Start, n.End, n.Epoch, n.Nonce, n.Digest, extension)
}

// ParseName decodes the last element of key. ok is false if it does not name a segment or a
// manifest page.
func ParseName(key string) (n Name, ok bool) {
	name := path.Base(key)
	format := "%d-%d-%d-%x-%x"
	fields := []any{&n.Start, &n.End, &n.Epoch, &n.Nonce, &n.Digest}
	if strings.HasSuffix(name, ".man") {
		format += ".%d"
		fields = append(fields, &n.Level)
	}

	// Sscanf ignores padding and trailing text, so only a name that encodes identically is
	// accepted.
	_, err := fmt.Sscanf(name, format, fields...)
	return n, err == nil && n.String() == name
}
