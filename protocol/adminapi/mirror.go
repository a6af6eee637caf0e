package adminapi

import "github.com/google/uuid"

// MirrorDefinition is the request body of POST /admin/mirror/create and /admin/mirror/update.
type MirrorDefinition struct {
	Source  *MirrorSource  `json:"source"`
	Options *MirrorOptions `json:"options"`
	// SourceClusterID, if set, is the cluster ID that the source must have. It and Paused apply
	// only to creation.
	SourceClusterID string `json:"source_cluster_id"`
	Paused          bool   `json:"paused"`
}

// MirrorCreation is the response body of POST /admin/mirror/create.
type MirrorCreation struct {
	Warnings []string `json:"warnings,omitempty"`
}

// MirrorSource contains the connection settings of a source cluster. No response includes it.
type MirrorSource struct {
	Brokers     []string `json:"brokers"`
	TLS         bool     `json:"tls,omitempty"`
	SkipVerify  bool     `json:"skip_verify,omitempty"`
	CA          string   `json:"ca,omitempty"`          // PEM; empty selects the system CAs
	Certificate string   `json:"certificate,omitempty"` // PEM
	Key         string   `json:"key,omitempty"`         // PEM
	Mechanism   string   `json:"mechanism,omitempty"`   // empty disables SASL
	User        string   `json:"user,omitempty"`
	Password    string   `json:"password,omitempty"`   // or the OAUTHBEARER token
	TokenAuth   bool     `json:"token_auth,omitempty"` // User and Password are a delegation token
	// With TokenURL, User and Password are OAuth client credentials. With AWS_MSK_IAM, they are an
	// access key, or empty to select the node's identity.
	TokenURL   string `json:"token_url,omitempty"`
	Scope      string `json:"scope,omitempty"`
	Extensions string `json:"extensions,omitempty"` // for OAUTHBEARER, as name=value,name=value
}

// MirrorOptions selects the data of a mirror. Patterns are regular expressions that must match a
// whole name.
type MirrorOptions struct {
	Topics        string `json:"topics"`
	ExcludeTopics string `json:"exclude_topics"`
	Groups        string `json:"groups"`
	ExcludeGroups string `json:"exclude_groups"`
	// ACLs is always set in a response. If a request omits it, a creation fails for a source with
	// ACLs, and an update retains the current value.
	ACLs           *bool `json:"acls,omitempty"`
	FollowLogStart bool  `json:"follow_log_start"`
	BytesPerSecond int64 `json:"bytes_per_second"` // per node; 0 is unlimited
	SyncIntervalMS int64 `json:"sync_interval_ms"` // 0 selects the default
	// StartTimeMS, unless it is 0, is the Unix time of the first record to copy. It does not apply
	// to compacted topics.
	StartTimeMS int64 `json:"start_time_ms,omitempty"`
	// ReplicationFactor applies to new topics. 0 selects that of the source or the local default,
	// whichever is higher.
	ReplicationFactor int `json:"replication_factor,omitempty"`
	// TopicConfigs contains topic settings that take precedence over those of the source.
	TopicConfigs map[string]string `json:"topic_configs,omitempty"`
}

// MirrorAttachment is the request body of POST /admin/mirror/attach. It identifies a local topic
// whose partitions equal those of the source up to SharedOffsets.
type MirrorAttachment struct {
	ID            uuid.UUID `json:"id"`
	SourceID      uuid.UUID `json:"source_id"`
	SharedOffsets []int64   `json:"shared_offsets"`

	// CutoverID is the ID of the source's promoted mirror. DryRun only checks that the topic has
	// not used this cutover before, and does not require the local mirror to exist.
	CutoverID uint64 `json:"cutover_id"`
	DryRun    bool   `json:"dry_run"`
}

// MirrorAttachments is the request body of POST /admin/mirror/attach-topics.
type MirrorAttachments struct {
	Topics []MirrorAttachment `json:"topics"`
}

// MirrorRecopy is the request body of POST /admin/mirror/recopy.
type MirrorRecopy struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
}

// MirrorPromotion is the request body of POST /admin/mirror/promote.
type MirrorPromotion struct {
	DryRun  bool     `json:"dry_run"`
	Force   bool     `json:"force"`    // fail over even if the source is unavailable
	QuietMS int64    `json:"quiet_ms"` // time for which the source must receive no writes
	Topics  string   `json:"topics"`   // regular expression; empty promotes the whole mirror
	Accept  []string `json:"accept"`   // kinds of differences that do not block
}

// MirrorSummary is an element of the GET /admin/mirrors response.
type MirrorSummary struct {
	Name           string  `json:"name"`
	State          string  `json:"state"`
	Source         string  `json:"source"`
	PartitionCount int     `json:"partition_count"`
	Failing        int     `json:"failing"`     // retrying, stopped or unavailable partitions
	Lag            int64   `json:"lag"`         // sum of the known lags; -1 without partitions
	LagUnknown     int     `json:"lag_unknown"` // partitions whose lag is unknown
	LagSeconds     float64 `json:"lag_seconds"` // maximum of all partitions
}

// MirrorStatus is the response body of GET /admin/mirror and POST /admin/mirror/promote.
type MirrorStatus struct {
	MirrorSummary
	ID              uint64            `json:"id"`
	ClusterID       string            `json:"cluster_id"`
	SourceClusterID string            `json:"source_cluster_id"`
	Options         MirrorOptions     `json:"options"`
	Sync            MirrorSync        `json:"sync"`
	Topics          []MirrorTopic     `json:"topics"`
	Partitions      []MirrorPartition `json:"partitions"`         // sorted by topic and index
	Blockers        []string          `json:"blockers,omitempty"` // reasons why a promotion did not proceed
	// Differences is the result of a planned promotion's comparison. It includes the blockers.
	Differences []MirrorDifference `json:"differences,omitempty"`
}

// MirrorDifference is one way in which a mirror differs, or may differ, from its source. It is
// informational if it is neither blocking nor accepted.
type MirrorDifference struct {
	Kind     string `json:"kind"`
	Blocking bool   `json:"blocking"`
	Accepted bool   `json:"accepted"`
	Subject  string `json:"subject"`
	Detail   string `json:"detail"`
}

// MirrorSync is the result of synchronizing topics, settings, offsets and ACLs.
type MirrorSync struct {
	At          int64    `json:"at"`     // Unix ms; 0 before the first pass
	Groups      int      `json:"groups"` // groups whose offsets are copied
	MovedGroups []string `json:"moved_groups"`
	Problems    []string `json:"problems"`
}

// MirrorTopic identifies a topic in both clusters.
type MirrorTopic struct {
	Name     string    `json:"name"`
	ID       uuid.UUID `json:"id"`
	SourceID uuid.UUID `json:"source_id"`
	State    string    `json:"state"` // mirroring, promoting or promoted
}

// MirrorPartition describes a mirror partition.
type MirrorPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	State     string `json:"state"`
	Epoch     int32  `json:"epoch" table:"-"` // local leader epoch
	Start     int64  `json:"start" table:"-"` // local log start offset

	// End is the offset after the last copied batch. After a failover, source records from End
	// onward are lost.
	End       int64 `json:"end"`
	SourceEnd int64 `json:"source_end"` // latest known high watermark of the source, or -1
	Lag       int64 `json:"lag"`        // in offsets; -1 if unknown
	// LagSeconds is the age of the latest source state that is known to be fully copied.
	LagSeconds float64 `json:"lag_seconds"`
	Diverged   bool    `json:"diverged,omitempty" table:"-"` // records below End may differ from the source
	// Skipped counts the offsets that the source deleted before they were copied, and
	// [SkippedFrom, SkippedTo) is the latest such range.
	Skipped     int64 `json:"skipped,omitempty" table:"-"`
	SkippedFrom int64 `json:"skipped_from,omitempty" table:"-"`
	SkippedTo   int64 `json:"skipped_to,omitempty" table:"-"`
	// Verifying is set until a comparison shows that the copy has missed no tombstone.
	Verifying bool `json:"verifying,omitempty" table:"-"`
	// Transactions counts the open transactions or, after promotion, the transactions that it
	// aborted. Aborted lists the latter until retention or compaction removes them.
	Transactions int64                `json:"transactions" table:"-"`
	Aborted      []AbortedTransaction `json:"aborted,omitempty" table:"-"`
	Error        string               `json:"error,omitempty"`
}

// AbortedTransaction is a source transaction that a promotion aborted in one partition.
type AbortedTransaction struct {
	ProducerID  int64 `json:"producer_id"`
	FirstOffset int64 `json:"first_offset"`
}
