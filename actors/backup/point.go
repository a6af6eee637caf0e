package backup

import (
	"bytes"
	"compress/gzip"
	"crypto/rand"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/remotelog"
	"github.com/troupe-mq/troupe/raft/metadata"
)

const (
	formatVersion = 2
	maxPointBytes = 128 << 20 // uncompressed
	idTimeLayout  = "20060102T150405.000Z"
	partialSuffix = ".partial" // follows the ID in the key of a partial point
)

// PointInfo identifies a restore point. It can be derived from the object key.
type PointInfo struct {
	ClusterID string `json:"cluster_id"` // see metadata.Image.BucketOwnerID
	ID        string `json:"id"`
	// Sequence is one more than that of the preceding point, even if it was deleted. A deposed leader
	// can create a duplicate.
	Sequence uint64 `json:"sequence"`
	// Time is the end of the cut in Unix milliseconds. The point reflects no later change.
	Time int64 `json:"time_ms"`
	// Partial is set if the point lacks a selected topic. See Point.Omitted.
	Partial bool `json:"partial,omitempty"`
}

// Point is a restore point.
type Point struct {
	Version int `json:"version"`
	PointInfo
	Topics []Topic `json:"topics"` // sorted by name; includes the logs of the group and share coordinators
	// Omitted lists the selected topics that could not be backed up, sorted by name. Transactions
	// are atomic only across Topics.
	Omitted []OmittedTopic `json:"omitted,omitempty"`
	ClusterState
}

// Omission names a selected topic that a point lacks.
type Omission struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// DescribeOmissions returns a summary of bounded length for logs and status reports.
func DescribeOmissions(all []Omission) string {
	const maxShown = 5
	var parts []string
	for _, o := range all[:min(len(all), maxShown)] {
		parts = append(parts, fmt.Sprintf("topic %q (%s)", o.Name, o.Reason))
	}
	if len(all) > maxShown {
		parts = append(parts, fmt.Sprintf("and %d more", len(all)-maxShown))
	}
	return strings.Join(parts, ", ")
}

// OmittedTopic is a topic that a point lacks.
type OmittedTopic struct {
	Omission
	ID       string `json:"id"` // hexadecimal
	Internal bool   `json:"internal,omitempty"`
	// Uploaded contains, by partition index, the segments that the next point may reuse. They are
	// not a consistent copy and must not be restored.
	Uploaded []Partition `json:"uploaded,omitempty"`
}

// Topic is the backup of one topic.
type Topic struct {
	Name              string            `json:"name"`
	ID                string            `json:"id"` // hexadecimal
	Internal          bool              `json:"internal,omitempty"`
	ReplicationFactor int               `json:"replication_factor"`
	Configs           map[string]string `json:"configs,omitempty"`
	// Inherited contains the values of the configdef.RestoreEffective settings that Configs does not override.
	Inherited  map[string]string `json:"inherited,omitempty"`
	Partitions []Partition       `json:"partitions"`
}

// Partition is the backup of the offsets [Start, End) of one log.
type Partition struct {
	Start int64 `json:"start"`
	End   int64 `json:"end"`
	// Tiered lists the segments that are shared with tiered storage. Segments covers the remaining
	// offsets.
	Tiered   remotelog.Manifest `json:"tiered,omitempty"`
	Segments remotelog.Manifest `json:"segments,omitempty"`
	// Compacted is the end of the log's compacted range, and LastEpoch is the leader epoch at the
	// end of Segments. The next point reuses Segments only if both still match the log.
	Compacted int64 `json:"compacted,omitempty"`
	LastEpoch int32 `json:"last_epoch,omitempty"`
	// RecreatedAt is the first offset after the latest loss of all replicas, or 0.
	RecreatedAt int64 `json:"recreated_at,omitempty"`
}

// copyStart returns the first offset that Segments must cover. Objects below it may have been
// deleted.
func (p *Partition) copyStart() int64 { return max(p.Start, p.Tiered.End()) }

// copyEnd returns the first offset that is not backed up.
func (p *Partition) copyEnd() int64 { return max(p.copyStart(), p.Segments.End()) }

// covers reports whether m contains the offsets [from, to) without gaps.
func covers(m remotelog.Manifest, from, to int64) bool {
	for _, r := range m {
		if r.Start > from || r.End <= from {
			return false
		}
		from = r.End
	}
	return from == to
}

// Bytes returns an upper bound for the size of the topic's batches.
func (t *Topic) Bytes() (n int64) {
	for _, p := range t.Partitions {
		n += p.Tiered.Bytes() + p.Segments.Bytes()
	}
	return n
}

func (t *Topic) isTiered() bool {
	return slices.ContainsFunc(t.Partitions, func(log Partition) bool { return len(log.Tiered) > 0 })
}

func (t *Topic) topicID() metadata.TopicID { return parseTopicID(t.ID) }

func parseTopicID(text string) (id metadata.TopicID) {
	b, _ := hex.DecodeString(text) // Point.validate rejects an invalid ID.
	copy(id[:], b)
	return id
}

// Topic returns the named topic, or nil if the point does not contain it.
func (p *Point) Topic(name string) *Topic {
	if i := slices.IndexFunc(p.Topics, func(t Topic) bool { return t.Name == name }); i >= 0 {
		return &p.Topics[i]
	}
	return nil
}

// Omission returns the named topic if it was selected but could not be backed up, or else nil.
func (p *Point) Omission(name string) *OmittedTopic {
	if i := slices.IndexFunc(p.Omitted, func(t OmittedTopic) bool { return t.Name == name }); i >= 0 {
		return &p.Omitted[i]
	}
	return nil
}

// Omissions returns the names of the omitted topics and the reasons.
func (p *Point) Omissions() (all []Omission) {
	for _, t := range p.Omitted {
		all = append(all, t.Omission)
	}
	return all
}

var errUnsupportedVersion = errors.New("unsupported format version")

func (p *Point) validate() error {
	if p.Version != formatVersion {
		return fmt.Errorf("%w %d: this build reads version %d", errUnsupportedVersion, p.Version, formatVersion)
	}
	if p.Partial != (len(p.Omitted) > 0) {
		return errors.New("the partial flag contradicts the list of omitted topics")
	}

	for _, t := range p.Topics {
		if id := t.topicID(); hex.EncodeToString(id[:]) != t.ID || len(t.Partitions) == 0 {
			return fmt.Errorf("topic %q has an invalid ID or no partitions", t.Name)
		}
		for i, log := range t.Partitions {
			if !covers(log.Tiered, log.Start, log.copyStart()) || !covers(log.Segments, log.copyStart(), log.End) {
				return fmt.Errorf("segments of %s-%d do not cover offsets [%d, %d)", t.Name, i, log.Start, log.End)
			}
		}
	}
	return nil
}

func (p *Point) encode() ([]byte, error) {
	text, err := json.Marshal(p)
	err = errors.Join(err, p.validate())
	if err != nil {
		return nil, fmt.Errorf("encode restore point: %w", err)
	}
	if len(text) > maxPointBytes {
		return nil, fmt.Errorf("restore point has %d bytes, exceeding the maximum of %d: set backup.topics.exclude",
			len(text), maxPointBytes)
	}

	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err = w.Write(text)
	err = errors.Join(err, w.Close())
	return b.Bytes(), err
}

func decodePoint(object []byte) (*Point, error) {
	r, err := gzip.NewReader(bytes.NewReader(object))
	if err != nil {
		return nil, err
	}

	text, err := io.ReadAll(io.LimitReader(r, maxPointBytes+1)) // Reading to the end verifies the checksum.
	if err != nil {
		return nil, err
	}
	if len(text) > maxPointBytes {
		return nil, fmt.Errorf("content exceeds %d bytes", maxPointBytes)
	}

	p := new(Point)
	if err := json.Unmarshal(text, p); err != nil {
		return nil, err
	}
	return p, p.validate()
}

func newPointInfo(clusterID string, sequence uint64, now time.Time) PointInfo {
	id := fmt.Sprintf("%010d-%s-%s", sequence, now.UTC().Format(idTimeLayout), newNonce()[:8])
	return PointInfo{ClusterID: clusterID, ID: id, Sequence: sequence, Time: now.UnixMilli()}
}

var pointKeyPattern = regexp.MustCompile(
	`^([^/]+)/backup/points/((\d{10})-([\w.]+)-[0-9a-f]{8})(\.partial)?\.json\.gz$`)

func parsePointKey(key string) (PointInfo, bool) {
	m := pointKeyPattern.FindStringSubmatch(key)
	if m == nil {
		return PointInfo{}, false
	}

	sequence, _ := strconv.ParseUint(m[3], 10, 64) // The pattern allows only ten digits.
	// This layout also accepts the keys of version 1, so that Load can report their version.
	at, err := time.Parse("20060102T150405Z", m[4])
	info := PointInfo{ClusterID: m[1], ID: m[2], Sequence: sequence, Time: at.UnixMilli(), Partial: m[5] != ""}
	return info, err == nil
}

func (p PointInfo) key() string {
	name := p.ID
	if p.Partial {
		name += partialSuffix
	}
	return pointsDir(p.ClusterID) + name + ".json.gz"
}

func pointsDir(clusterID string) string { return clusterID + "/backup/points/" }

func tombstonesDir(clusterID string) string { return clusterID + "/backup/deleted/" }

func tombstoneKey(clusterID string, sequence uint64) string {
	return fmt.Sprintf("%s%010d", tombstonesDir(clusterID), sequence)
}

func dataDir(clusterID string) string { return clusterID + "/backup/data/" }

func partitionDir(clusterID, topicID string, index int) string {
	return fmt.Sprintf("%s%s/%d/", dataDir(clusterID), topicID, index)
}

// partitionsByDir indexes the point's partitions by key prefix, including the uploads of omitted
// topics.
func (p *Point) partitionsByDir() map[string]Partition {
	all := make(map[string]Partition)
	for _, t := range p.Topics {
		for i, log := range t.Partitions {
			all[partitionDir(p.ClusterID, t.ID, i)] = log
		}
	}

	for _, t := range p.Omitted {
		for i, log := range t.Uploaded {
			all[partitionDir(p.ClusterID, t.ID, i)] = log
		}
	}
	return all
}

// newDataKey returns a unique key for an object that is uploaded for the point with the given
// sequence number.
func newDataKey(dir string, sequence uint64, start int64, extension string) string {
	return fmt.Sprintf("%s%010d-%020d-%s.%s", dir, sequence, start, newNonce(), extension)
}

var dataKeyPattern = regexp.MustCompile(`^(.+/)(\d{10})-\d{20}-[0-9a-f]{16}\.(?:seg|man)$`)

func parseDataKey(key string) (dir string, sequence uint64, ok bool) {
	m := dataKeyPattern.FindStringSubmatch(key)
	if m == nil {
		return "", 0, false
	}
	sequence, err := strconv.ParseUint(m[2], 10, 64)
	return m[1], sequence, err == nil
}

func newNonce() string {
	var b [8]byte
	rand.Read(b[:]) // never fails
	return hex.EncodeToString(b[:])
}
