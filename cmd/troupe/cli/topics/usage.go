package topics

import (
	"context"
	"encoding/json"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// usageColumns shows whether a topic is in use, in `topic list` and `topic describe`.
type usageColumns struct {
	Size      cli.Size `json:"bytes" table:"LOCAL-SIZE"`
	LastWrite lastUse  `json:"last_write"`
	LastRead  lastUse  `json:"last_read"`

	NeverWritten bool       `json:"never_written" table:"-"`
	KnownSince   *time.Time `json:"reads_known_since" table:"-"`
	Incomplete   bool       `json:"usage_incomplete" table:"-"`
}

const usageHelp = "LOCAL-SIZE is the size of one replica without its tiered records, and requires the Describe " +
	"permission on the cluster.\nA last write or read of - is unknown."

// lastUse is the time of a topic's last write or read. JSON output has only the time.
type lastUse struct {
	at     *time.Time
	isNone bool // distinguishes an unused topic from an unknown time
}

func (u lastUse) String() string { return cli.IfElse(u.isNone, "none", cli.FormatCell(u.at)) }

// MarshalJSON implements json.Marshaler.
func (u lastUse) MarshalJSON() ([]byte, error) { return json.Marshal(u.at) }

// topicUsage is a traffic report that includes the usage of topics.
type topicUsage struct {
	traffic.Report
	complete bool
}

// loadUsage queries the usage of the topics, and their clients if by is not empty. It notes from
// when reads are known if a topic has none.
func loadUsage(ctx context.Context, s *cli.Session, names []string, by traffic.Grouping) topicUsage {
	if len(names) == 0 {
		return topicUsage{} // An empty query would select all topics.
	}

	report, complete := s.Traffic(ctx, traffic.Query{Topics: names, Usage: true, By: by})
	isUnread := func(u traffic.TopicUsage) bool { return u.LastRead.IsZero() }
	if s.IsText() && slices.ContainsFunc(report.Topics, isUnread) {
		s.Notef("reads are known since %s", cli.FormatCell(report.Since))
	}
	return topicUsage{Report: report, complete: complete}
}

func (u topicUsage) columns(topic string) usageColumns {
	usage := u.Usage(topic)
	return usageColumns{
		Size:      cli.Size(usage.Bytes),
		LastWrite: lastUse{at: timeOrNil(usage.LastWrite), isNone: usage.IsUnwritten},
		LastRead:  lastUse{at: timeOrNil(usage.LastRead), isNone: usage.IsUnread},

		NeverWritten: usage.IsUnwritten, KnownSince: timeOrNil(u.Since), Incomplete: !u.complete,
	}
}

func timeOrNil(t time.Time) *time.Time {
	if t.IsZero() {
		return nil
	}
	return new(t.UTC().Truncate(time.Second))
}

// clientRow is a writer or reader in `topic describe`.
type clientRow struct {
	Principal  string     `json:"principal"`
	ClientID   string     `json:"client_id"`
	Bytes      cli.Size   `json:"bytes_per_second" table:"BYTES/S"`
	Records    *float64   `json:"records_per_second" table:"RECORDS/S"`
	TotalBytes cli.Size   `json:"total_bytes"`
	LastActive *time.Time `json:"last_active"`
}

// clientRows returns the writers and readers among a topic's entries.
func clientRows(entries []traffic.Entry) (writers, readers []clientRow) {
	writers, readers = []clientRow{}, []clientRow{}
	for _, e := range entries {
		if e.IsWriter() {
			writers = append(writers, clientRow{
				Principal: e.Principal, ClientID: e.ClientID, Bytes: cli.Size(e.Rates().BytesIn),
				Records: cli.RoundRate(e.Rates().RecordsIn), TotalBytes: cli.Size(e.Total.BytesIn),
				LastActive: timeOrNil(e.LastWrite),
			})
		}
		if e.IsReader() {
			readers = append(readers, clientRow{
				Principal: e.Principal, ClientID: e.ClientID, Bytes: cli.Size(e.Rates().BytesOut),
				Records: cli.RoundRate(e.Rates().RecordsOut), TotalBytes: cli.Size(e.Total.BytesOut),
				LastActive: timeOrNil(e.LastRead),
			})
		}
	}
	return writers, readers
}
