package mirror

import (
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Codes of permanent faults. They are stored in the partition log, because the evidence can
// disappear from the source.
const (
	faultTruncated    = 1 // the offset is the end of the common prefix
	faultStaleKey     = 2 // the offset is that of a record whose tombstone was missed
	faultMissedMarker = 3 // the offset is the start of the open transaction
	faultDeleted      = 4 // only for sources without topic IDs
)

const recopyRemedy = "run `troupe mirror recopy`, or fail over to retain the copied records"

// stopError is a condition that requires operator action. Its text includes the remedy.
type stopError string

func (e stopError) Error() string { return string(e) }

func stopf(format string, args ...any) error { return stopError(fmt.Sprintf(format, args...)) }

var (
	errDeleted   = stopError("the source topic was deleted: delete the mirror topic, or fail over to retain it")
	errRecreated = stopError("the source topic was deleted and recreated: " +
		"delete the mirror topic to copy it again, or fail over to retain its records")
)

// permanentFault returns the condition, if any, that prevents the partition from ever continuing.
func (l localPartition) permanentFault(m *metadata.Mirror) error {
	state := l.view.Import
	end := l.importedEnd(m)
	if state.Session != m.ID {
		return nil
	}
	if shared := l.sharedOffset(); state.Base != shared {
		return stopf("the local log ends at offset %d and has diverged from the source: run `troupe mirror failback`",
			state.Base)
	}

	switch at := state.Cursor.FaultOffset; state.Cursor.Fault {
	case 0:
		return nil
	case faultTruncated:
		return stopf("the source was truncated to offset %d or earlier, and the mirror ends at %d: %s",
			at, end, recopyRemedy)
	case faultStaleKey:
		return stopf("the lag exceeded delete.retention.ms, and the source has deleted the key of offset %d: %s",
			at, recopyRemedy)
	case faultMissedMarker:
		return stopf("the lag exceeded delete.retention.ms, and the source may have removed the marker of the "+
			"transaction at offset %d: %s", at, recopyRemedy)
	}
	return errDeleted
}

// checkCluster returns an error if the source address now belongs to another cluster.
func checkCluster(m *metadata.Mirror, l source.Layout) error {
	if l.ClusterID != m.SourceClusterID {
		return stopf("the source cluster ID changed from %.64q to %.64q: correct the address with `troupe mirror "+
			"update`, or fail over", m.SourceClusterID, l.ClusterID)
	}
	return nil
}

// checkTopic returns an error unless the layout contains the topic from which t was copied.
func checkTopic(t *metadata.Topic, l source.Layout) error {
	switch found, ok := l.Topics[t.Name]; {
	case !ok || errors.Is(found.Err, kerr.UnknownTopicOrPartition):
		return errDeleted
	case found.Err != nil:
		return found.Err
	case found.ID != t.Mirror.SourceID && t.Mirror.SourceID != metadata.TopicID{}:
		return errRecreated
	}
	return nil
}

// withRemedy converts the source errors that retries cannot resolve to stopErrors.
func withRemedy(err error) error {
	switch {
	case errors.Is(err, source.ErrUnusableBatch):
		return stopf("%v: repair or delete these source records, or exclude the topic and delete its copy", err)
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return stopf("the source denied access: grant Read and DescribeConfigs on the topic to the mirror's user")
	case errors.Is(err, kerr.SaslAuthenticationFailed): // The source's message can quote the credentials.
		return stopf("the source rejected the credentials: correct them, for example with `troupe mirror update`")
	}
	return err
}

// describe returns the text of an error, limited in length because a source can supply it.
func describe(err error) string { return fmt.Sprintf("%.500s", withRemedy(err).Error()) }
