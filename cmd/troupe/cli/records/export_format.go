package records

import (
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// An export is JSON Lines: {"troupe_export": exportHeader}, a recordJSON for each record, and
// {"troupe_export_end": exportTrailer}. The schemas are last, because only the records reveal them.
// Readers ignore unknown fields of the header and the trailer.

// exportVersion increases if older readers would misread an export.
const exportVersion = 1

type exportHeader struct {
	Version    int               `json:"version"`
	Topic      string            `json:"topic"`
	Partitions int32             `json:"partitions"`
	Settings   map[string]string `json:"settings,omitempty"` // effective values of exportedSettings
}

// exportedSettings determine whether a topic accepts and retains the records. Other settings depend
// on the cluster.
var exportedSettings = []string{
	"cleanup.policy", "retention.ms", "retention.bytes", "min.compaction.lag.ms", "delete.retention.ms",
	"max.message.bytes", "message.timestamp.after.max.ms",
}

type exportTrailer struct {
	Records int64 `json:"records"`
	// Schemas has the versions that records use, the other versions of the topic's subjects, and all
	// their references.
	Schemas   []sr.SubjectSchema `json:"schemas,omitempty"`
	SchemaIDs []exportedID       `json:"schema_ids,omitempty"`
}

// exportedID maps an identifier in the keys or the values to one of the exported schemas.
type exportedID struct {
	Part       recordcodec.Part       `json:"part"`
	Identifier recordcodec.Identifier `json:"identifier_base64"`
	Subject    string                 `json:"subject,omitempty"` // empty if the source lacked the schema
	Version    int                    `json:"version,omitempty"`
}
