package diagnosis

import (
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
)

// LastUse formats the age of a topic's last write or read. For a zero time, it returns "none" if
// isNone is set, and otherwise "unknown".
func LastUse(at time.Time, isNone bool, now time.Time) string {
	switch {
	case !at.IsZero():
		return Duration(now.Sub(at).Seconds()) + " ago"
	case isNone:
		return "none"
	}
	return "unknown"
}

// DescribeLastUse states a topic's last write and read, for the plan of its deletion.
func DescribeLastUse(r traffic.Report, topic string, now time.Time) string {
	usage := r.Usage(topic)
	text := "last write: " + LastUse(usage.LastWrite, usage.IsUnwritten, now) +
		"; last read: " + LastUse(usage.LastRead, usage.IsUnread, now)
	if usage.IsUnread {
		text += " in the last " + Duration(now.Sub(r.Since).Seconds())
	}
	return text
}

// DescribeUnknownClients explains which clients a topic's entries may lack, or returns "". See
// traffic.Report.UnknownClients.
func DescribeUnknownClients(r traffic.Report, topic string, entries []traffic.Entry, now time.Time) string {
	writers, readers := r.UnknownClients(topic, entries, now)
	clients := "writers and readers"
	switch {
	case !writers && !readers:
		return ""
	case !writers:
		clients = "readers"
	case !readers:
		clients = "writers"
	}

	if now.Sub(r.Restarted) < traffic.ActiveWindow {
		return clients + " from before the restart of a node " + LastUse(r.Restarted, false, now) + " are unknown"
	}
	return "some recent " + clients + " may be unknown"
}
