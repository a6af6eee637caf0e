package httpapi

import (
	"github.com/troupe-mq/troupe/actors/mirror"
	"github.com/troupe-mq/troupe/actors/mirror/diff"
	"github.com/troupe-mq/troupe/protocol/adminapi"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Mirror types are converted in both directions, because the CLI implements mirror.Admin with the
// admin API. The exported functions are the client's half.

// ToMirrorDefinition returns the request body for d.
func ToMirrorDefinition(d mirror.Definition) adminapi.MirrorDefinition {
	out := adminapi.MirrorDefinition{SourceClusterID: d.SourceClusterID, Paused: d.Paused}
	if s := d.Source; s != nil {
		out.Source = &adminapi.MirrorSource{
			Brokers: s.Brokers, TLS: s.TLS, SkipVerify: s.SkipVerify, CA: s.CA, Certificate: s.Certificate,
			Key: s.Key, Mechanism: s.Mechanism, User: s.User, Password: s.Password, TokenAuth: s.TokenAuth,
			TokenURL: s.TokenURL, Scope: s.Scope, Extensions: s.Extensions,
		}
	}

	if d.Options != nil {
		out.Options = new(toMirrorOptions(*d.Options))
		if d.ACLsUnspecified {
			out.Options.ACLs = nil
		}
	}
	return out
}

func fromMirrorDefinition(d adminapi.MirrorDefinition) mirror.Definition {
	out := mirror.Definition{SourceClusterID: d.SourceClusterID, Paused: d.Paused}
	if s := d.Source; s != nil {
		out.Source = &metadata.MirrorSource{
			Brokers: s.Brokers, TLS: s.TLS, SkipVerify: s.SkipVerify, CA: s.CA, Certificate: s.Certificate,
			Key: s.Key, Mechanism: s.Mechanism, User: s.User, Password: s.Password, TokenAuth: s.TokenAuth,
			TokenURL: s.TokenURL, Scope: s.Scope, Extensions: s.Extensions,
		}
	}

	if d.Options != nil {
		out.Options = new(fromMirrorOptions(*d.Options))
		out.ACLsUnspecified = d.Options.ACLs == nil
	}
	return out
}

func toMirrorOptions(o metadata.MirrorOptions) adminapi.MirrorOptions {
	return adminapi.MirrorOptions{
		Topics: o.Topics, ExcludeTopics: o.ExcludeTopics, Groups: o.Groups, ACLs: &o.ACLs,
		FollowLogStart: o.FollowLogStart, BytesPerSecond: o.BytesPerSecond, SyncIntervalMS: o.SyncIntervalMS,
		StartTimeMS: o.StartTimeMS, ReplicationFactor: o.ReplicationFactor, TopicConfigs: o.TopicConfigs,
		ExcludeGroups: o.ExcludeGroups,
	}
}

func fromMirrorOptions(o adminapi.MirrorOptions) metadata.MirrorOptions {
	return metadata.MirrorOptions{
		Topics: o.Topics, ExcludeTopics: o.ExcludeTopics, Groups: o.Groups, ACLs: o.ACLs != nil && *o.ACLs,
		FollowLogStart: o.FollowLogStart, BytesPerSecond: o.BytesPerSecond, SyncIntervalMS: o.SyncIntervalMS,
		StartTimeMS: o.StartTimeMS, ReplicationFactor: o.ReplicationFactor, TopicConfigs: o.TopicConfigs,
		ExcludeGroups: o.ExcludeGroups,
	}
}

func toMirrorSummary(s mirror.Summary) adminapi.MirrorSummary {
	return adminapi.MirrorSummary{
		Name: s.Name, State: string(s.State), Source: s.Source, PartitionCount: s.PartitionCount,
		Failing: s.Failing, Lag: s.Lag, LagUnknown: s.LagUnknown, LagSeconds: s.LagSeconds,
	}
}

// FromMirrorSummary converts an element of a response body.
func FromMirrorSummary(s adminapi.MirrorSummary) mirror.Summary {
	return mirror.Summary{
		Name: s.Name, State: metadata.MirrorState(s.State), Source: s.Source, PartitionCount: s.PartitionCount,
		Failing: s.Failing, Lag: s.Lag, LagUnknown: s.LagUnknown, LagSeconds: s.LagSeconds,
	}
}

func toMirrorStatus(s mirror.Status) adminapi.MirrorStatus {
	return adminapi.MirrorStatus{
		MirrorSummary: toMirrorSummary(s.Summary), ID: s.ID, ClusterID: s.ClusterID, Blockers: s.Blockers,
		SourceClusterID: s.SourceClusterID, Options: toMirrorOptions(s.Options),

		Sync:   s.Sync,
		Topics: append([]adminapi.MirrorTopic{}, s.Topics...), // never null
		Partitions: convertAll(s.Partitions, func(p mirror.PartitionStatus) adminapi.MirrorPartition {
			return adminapi.MirrorPartition(p)
		}),
		Differences: convertAll(s.Differences, func(d diff.Difference) adminapi.MirrorDifference {
			return adminapi.MirrorDifference(d)
		}),
	}
}

// FromMirrorStatus converts a response body.
func FromMirrorStatus(s adminapi.MirrorStatus) mirror.Status {
	return mirror.Status{
		Summary: FromMirrorSummary(s.MirrorSummary), ID: s.ID, ClusterID: s.ClusterID, Blockers: s.Blockers,
		SourceClusterID: s.SourceClusterID, Options: fromMirrorOptions(s.Options),
		Sync: s.Sync, Topics: s.Topics,
		Partitions: convertAll(s.Partitions, func(p adminapi.MirrorPartition) mirror.PartitionStatus {
			return mirror.PartitionStatus(p)
		}),
		Differences: convertAll(s.Differences, func(d adminapi.MirrorDifference) diff.Difference {
			return diff.Difference(d)
		}),
	}
}
