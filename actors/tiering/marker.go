package tiering

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"regexp"

	"github.com/troupe-mq/troupe/raft/metadata"
	"github.com/troupe-mq/troupe/storage/objstore"
)

// formatVersion is the version of the bucket's layout and of its marker and hold objects.
const formatVersion = 3

// envelope is the stored form of a marker or hold.
type envelope struct {
	Version  int             `json:"version"`
	Checksum uint32          `json:"crc32c"` // of Content
	Content  json.RawMessage `json:"content"`
}

func checksum(b []byte) uint32 { return crc32.Checksum(b, crc32.MakeTable(crc32.Castagnoli)) }

func putJSON(ctx context.Context, b objstore.Bucket, key string, v any) error {
	content, err := json.Marshal(v)
	if err != nil {
		return err
	}

	object, err := json.Marshal(envelope{Version: formatVersion, Checksum: checksum(content), Content: content})
	if err != nil {
		return err
	}
	return b.Put(ctx, key, object)
}

// decodeJSON reports whether object is intact and has the current version.
func decodeJSON(object []byte, v any) bool {
	var e envelope
	if json.Unmarshal(object, &e) != nil {
		return false
	}

	isUsable := e.Version == formatVersion && e.Checksum == checksum(e.Content)
	return isUsable && json.Unmarshal(e.Content, v) == nil
}

// marker identifies the latest metadata.BucketClaim to an owner ID. The zero value precedes all
// claims.
type marker struct {
	Sequence   uint64 `json:"sequence"`
	Token      string `json:"token"`
	IntervalMS int64  `json:"interval_ms"`
	// Inheriting lists the owner IDs whose objects the cluster references but does not hold yet.
	Inheriting []string `json:"inheriting,omitempty"`
}

// MarkerKey returns the key of the marker object of an owner ID.
func MarkerKey(ownerID string) string { return ownerID + "/marker" }

// restartKey returns the key of an empty object which records that a cluster restarted with the
// given claim and continued to use the owner ID.
func restartKey(c metadata.BucketClaim) string {
	return fmt.Sprintf("%s.restart-%d", MarkerKey(c.OwnerID), c.Sequence)
}

// heartbeatKey returns the key of an object that a restarted cluster rewrites until it may renew its
// claim, so that a cleanup does not consider it stopped.
func heartbeatKey(ownerID string) string { return MarkerKey(ownerID) + ".heartbeat" }

// revocationKey returns the key of an empty object that forbids the further use of an owner ID.
func revocationKey(ownerID string) string { return MarkerKey(ownerID) + ".revoked" }

func exists(ctx context.Context, b objstore.Bucket, key string) (bool, error) {
	_, err := b.Get(ctx, key, 0, -1)
	if errors.Is(err, objstore.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// readMarker accepts an empty object, which an operator creates to replace a lost bucket.
func readMarker(ctx context.Context, b objstore.Bucket, ownerID string) (marker, error) {
	var m marker
	object, err := b.Get(ctx, MarkerKey(ownerID), 0, -1)
	switch {
	case err != nil || len(object) == 0 || decodeJSON(object, &m):
		return m, err
	case bytes.HasPrefix(object, fmt.Appendf(nil, `{"version":%d,`, formatVersion)):
		return m, fmt.Errorf("object %s: %w", MarkerKey(ownerID), errMarkerCorrupt)
	}
	return m, fmt.Errorf("%w: object %s was written by an incompatible version of Troupe, "+
		"and this build reads only format %d; set object.store.url to an empty bucket or prefix",
		ErrUnsupportedFormat, MarkerKey(ownerID), formatVersion)
}

// ErrUnsupportedFormat indicates that an incompatible version of Troupe wrote to the bucket.
var ErrUnsupportedFormat = errors.New("unsupported bucket format")

var errMarkerCorrupt = errors.New("checksum mismatch: if this persists, replace the object with an empty one")

var ownerDirPattern = regexp.MustCompile(`^[\w-]{22}/$`)

// listOwnerIDs returns the top-level directories whose names have the form of an owner ID.
func listOwnerIDs(ctx context.Context, b objstore.Bucket) ([]string, error) {
	var ids []string
	dirs, err := b.ListDirs(ctx, "")
	for _, dir := range dirs {
		if ownerDirPattern.MatchString(dir) {
			ids = append(ids, dir[:len(dir)-1])
		}
	}
	return ids, err
}

// CheckFormat returns an error if any cluster wrote to the bucket in an unsupported format. Such a
// bucket must remain unchanged, because its holds cannot be honored. CheckFormat only reads.
func CheckFormat(ctx context.Context, b objstore.Bucket) error {
	ids, err := listOwnerIDs(ctx, b)
	for _, id := range ids {
		_, err := readMarker(ctx, b, id)
		if err != nil && !errors.Is(err, objstore.ErrNotFound) && !errors.Is(err, errMarkerCorrupt) {
			return err
		}
	}
	return err
}
