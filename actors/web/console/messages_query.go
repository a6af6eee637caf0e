package console

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
	"github.com/troupe-mq/troupe/protocol/timetext"
)

// messageQuery holds the parameters of a messages page.
type messageQuery struct {
	Partition string // empty for all partitions
	From      string // newest, start, time or offset
	At        string // the earliest time or offset to list, whatever From is
	Until     string // the exclusive end time
	Key, Find string
	Header    string // see recordcodec.Filter
	Field     string // see recordcodec.Filter
	Count     int
	Format    string
	Live      bool
	query     url.Values

	// resolve derives these bounds from At and Until. Their zero values exclude nothing.
	firstOffset  int64
	since, until time.Time
}

// choice is an option of an HTML select element.
type choice struct{ Name, Title string }

// messageStartChoices lists the start positions of a messages page.
var messageStartChoices = []choice{
	{"newest", "newest"}, {"start", "oldest"}, {"time", "timestamp"}, {"offset", "offset"},
}

// maxFilterBytes limits a search condition, which is processed again for every record.
const maxFilterBytes = 4 << 10

var messageCounts = []int{20, 50, 200}

func parseMessageQuery(r *http.Request) messageQuery {
	query := messageQuery{
		Partition: r.FormValue("partition"),
		From:      cmp.Or(r.FormValue("from"), "newest"),
		At:        formText(r, "at"),
		Until:     formText(r, "until"),
		Key:       r.FormValue("key"),
		Find:      r.FormValue("find"),
		Header:    formText(r, "header"),
		Field:     formText(r, "field"),
		Format:    r.FormValue("as"),
		Live:      r.FormValue("live") != "",
		query:     r.URL.Query(),
	}

	query.Count, _ = strconv.Atoi(r.FormValue("count"))
	if !slices.Contains(messageCounts, query.Count) {
		query.Count = messageCounts[1]
	}
	return query
}

// resolve validates the query for a topic with the given partitions, and sets its bounds.
func (m *messageQuery) resolve(partitions []int32, now time.Time) (err error) {
	isSelected := func(p int32) bool { return m.Partition == strconv.Itoa(int(p)) }
	switch {
	case m.Partition != "" && !slices.ContainsFunc(partitions, isSelected):
		return fmt.Errorf("the topic has no partition %q", m.Partition)
	case !slices.ContainsFunc(messageStartChoices, func(c choice) bool { return c.Name == m.From }):
		return errors.New("start position must be newest, start, time or offset")
	case max(len(m.Key), len(m.Find), len(m.Header), len(m.Field)) > maxFilterBytes:
		return fmt.Errorf("a search condition must have at most %d bytes", maxFilterBytes)
	case m.Live && m.Until != "":
		return errors.New("a live tail cannot have an end time; clear one of the two")
	}

	if err := m.resolveStart(now); err != nil {
		return err
	}
	if m.Until != "" {
		if m.until, err = timetext.Parse(m.Until, now); err != nil {
			return fmt.Errorf("end time: %w", err)
		}
	}
	return m.filter().Validate()
}

// resolveStart interprets At. Unless From selects the meaning, a number is an offset only if it
// is not a plausible time in any unit.
func (m *messageQuery) resolveStart(now time.Time) error {
	if m.At == "" && (m.From == "newest" || m.From == "start") {
		return nil
	}

	since, timeErr := timetext.Parse(m.At, now)
	offset, offsetErr := strconv.ParseUint(m.At, 10, 63)
	_, _, isTimeInOtherUnit := timetext.LikelyUnit(int64(offset))
	isFirstPage := !m.query.Has("on") // Later pages of a live tail have lost the selected From.
	switch {
	case offsetErr == nil && isTimeInOtherUnit && m.From != "offset" && isFirstPage:
		return fmt.Errorf(`start time: %w; if it is an offset, start from "offset"`, timeErr)
	case m.From == "offset" && offsetErr != nil && timeErr != nil:
		return fmt.Errorf("invalid start offset %q: must be an integer of at least 0", m.At)
	case offsetErr == nil && (m.From == "offset" || (m.From != "time" && (timeErr != nil || offset == 0))):
		m.firstOffset = int64(offset)
	case timeErr != nil:
		return fmt.Errorf("start time: %w", timeErr)
	default:
		m.since = since
	}
	return nil
}

// IsBackward reports whether the page lists the newest records first.
func (m *messageQuery) IsBackward() bool { return m.From == "newest" || m.Live }

// IsSearch reports whether the query has a condition on the records, other than their position.
func (m *messageQuery) IsSearch() bool { return !m.filter().IsZero() }

// HasPaddedText reports whether the key or the search text starts or ends with whitespace, which is
// invisible in the form but must match.
func (m *messageQuery) HasPaddedText() bool {
	return m.Key != strings.TrimSpace(m.Key) || m.Find != strings.TrimSpace(m.Find)
}

// Range describes the bounds as they were understood. It is empty if there are none.
func (m *messageQuery) Range() (text string) {
	if m.firstOffset > 0 {
		text = " from offset " + strconv.FormatInt(m.firstOffset, 10)
	} else if !m.since.IsZero() {
		text = " from " + timetext.Format(m.since)
	}
	if !m.until.IsZero() {
		text += " until " + timetext.Format(m.until)
	}
	return text
}

func (m *messageQuery) filter() recordcodec.Filter {
	return recordcodec.Filter{
		Key: m.Key, Text: m.Find, Header: m.Header, Field: m.Field, Since: m.since, Until: m.until,
	}
}

// recordFilter returns the query's predicate for undecoded records, or nil if all records match.
func (m *messageQuery) recordFilter() func(batch.Record) bool {
	if !m.IsSearch() {
		return nil
	}
	matcher := recordcodec.NewMatcher(m.filter())
	return func(r batch.Record) bool { return matcher.Matches(r, recordcodec.Decoded{}, recordcodec.Decoded{}) }
}

// nextPageQuery returns the parameters that all later pages share. An age such as 15m becomes a
// fixed time, so that the range does not move during the search.
func (m *messageQuery) nextPageQuery() url.Values {
	q := url.Values{}
	maps.Copy(q, m.query)
	if m.Live {
		q.Del("live")
		q.Set("from", "newest")
	}
	if !m.since.IsZero() {
		q.Set("at", timetext.Format(m.since))
	}
	if !m.until.IsZero() {
		q.Set("until", timetext.Format(m.until))
	}
	return q
}
