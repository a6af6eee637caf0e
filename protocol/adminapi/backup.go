package adminapi

// BackupList is the response body of GET /admin/backups.
type BackupList struct {
	ClusterID string         `json:"cluster_id"`
	Status    *BackupStatus  `json:"status,omitempty"` // nil if the metadata leader did not respond
	Points    []RestorePoint `json:"points"`
	// Restoring contains the point ID of each unfinished restore, by topic name.
	Restoring map[string]string `json:"restoring,omitempty"`
	// FormerOwnerIDs lists the earlier values of ClusterID, oldest first.
	FormerOwnerIDs []string `json:"former_owner_ids,omitempty"`
}

// RestorePoint identifies a backup.
type RestorePoint struct {
	ClusterID string `json:"cluster_id"`
	ID        string `json:"id"`
	Sequence  uint64 `json:"sequence"`
	TimeMS    int64  `json:"time_ms"`
	Partial   bool   `json:"partial,omitempty"` // the point lacks a selected topic
}

// OmittedTopic is a selected topic that a partial restore point lacks.
type OmittedTopic struct {
	Name   string `json:"name"`
	Reason string `json:"reason"`
}

// BackupStatus is the state of continuous backup.
type BackupStatus struct {
	Enabled    bool           `json:"enabled"`
	IntervalMS int64          `json:"interval_ms"`
	Latest     RestorePoint   `json:"latest,omitzero"`
	Omitted    []OmittedTopic `json:"omitted,omitempty"` // topics that Latest lacks
	AgeMS      int64          `json:"age_ms"`            // of Latest, or else since the scheduler became active
	Error      string         `json:"error,omitempty"`   // of the last backup, or else of the last expiration pass
	Progress   BackupProgress `json:"progress,omitzero"` // zero unless a backup is running
}

// BackupProgress describes a running backup, verification or restore.
type BackupProgress struct {
	Phase               string `json:"phase"`
	CompletedPartitions int    `json:"completed_partitions"`
	TotalPartitions     int    `json:"total_partitions"`
	TransferredBytes    int64  `json:"transferred_bytes"`
}

// BackupEvent is one JSON line of the response to a backup operation. The last line has a Report,
// and an Error if the operation failed.
type BackupEvent struct {
	Progress BackupProgress `json:"progress"`
	Report   *BackupReport  `json:"report,omitempty"`
	Error    string         `json:"error,omitempty"`
}

// BackupReport is the result of a backup operation, or its plan in a dry run.
type BackupReport struct {
	Point  RestorePoint  `json:"point,omitzero"`
	Topics []BackupTopic `json:"topics,omitempty"`
	// Omitted lists the selected topics that Point lacks.
	Omitted []OmittedTopic `json:"omitted,omitempty"`
	// Deleted lists the points that a deletion removes, and LastCopies the topics that no other
	// point can replace.
	Deleted    []RestorePoint `json:"deleted,omitempty"`
	LastCopies []string       `json:"last_copies,omitempty"`
	// The number of entries that a cluster restore adds.
	ACLs        int      `json:"acls,omitempty"`
	Quotas      int      `json:"quotas,omitempty"`
	Credentials int      `json:"credentials,omitempty"`
	Warnings    []string `json:"warnings,omitempty"`
	Problems    []string `json:"problems,omitempty"` // reasons that a restore would fail
	// Defaults contains the cluster-wide broker settings that a cluster restore applies.
	Defaults map[string]string `json:"defaults,omitempty"`
	Cleanup  *ClusterCleanup   `json:"cleanup,omitempty"`
}

// ClusterCleanup describes the deletion of a former cluster's objects.
type ClusterCleanup struct {
	Points          int          `json:"points"` // deleted restore points
	LatestPoint     RestorePoint `json:"latest_point,omitzero"`
	DeletedObjects  int64        `json:"deleted_objects"`
	DeletedBytes    int64        `json:"deleted_bytes"`
	RetainedObjects int64        `json:"retained_objects"`
	RetainedBytes   int64        `json:"retained_bytes"`
	// RetainedFor describes the topics and backups that reference the retained objects.
	RetainedFor []string `json:"retained_for,omitempty"`
}

// BackupTopic describes one topic of a BackupReport.
type BackupTopic struct {
	Name       string `json:"name"`
	Action     string `json:"action"`
	Partitions int    `json:"partitions"`
	Bytes      int64  `json:"bytes,omitempty"`
}
