package console

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// messagesView is the template data for one page of a topic's records. In a search, script.js
// follows Next and collects the rows of all pages.
type messagesView struct {
	Topic      string
	Partitions []int32
	messageQuery
	InputError   string // if not empty, the page has only the form
	Rows         []*message
	Counts       []int
	StartChoices []choice

	Progress    searchProgress // includes the earlier pages of a search
	SkipCause   string         // why the record that Progress identifies was skipped, if on this page
	Remaining   int64          // offsets not yet scanned, in the partitions that can be read
	Unavailable int            // partitions that cannot be read; every page tries them again
	Next        string         // query string of the next page; empty on the last page
}

// SpansPages reports whether earlier pages of the search had matches.
func (m *messagesView) SpansPages() bool { return m.Progress.Found > int64(len(m.Rows)) }

// ScanTotal estimates the final value of Progress.Scanned.
func (m *messagesView) ScanTotal() int64 { return m.Progress.Scanned + m.Remaining }

func (c *Console) messagesPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := describePathTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	view := &messagesView{
		Topic:        d.Topic,
		Partitions:   d.Partitions.Numbers(),
		messageQuery: parseMessageQuery(r),
		Counts:       messageCounts,
		StartChoices: messageStartChoices,
	}
	slices.Sort(view.Partitions)
	page := &pageData{Title: "Messages in " + d.Topic, Section: "topics", Body: view}
	if err := view.resolve(view.Partitions, time.Now()); err != nil {
		view.InputError, page.status = err.Error(), http.StatusBadRequest
		return page, nil
	}
	if view.Live {
		page.RefreshSeconds = 2
	}

	registry, err := c.recordSchemas(r)
	if err != nil {
		return nil, err
	}
	cursors, err := view.openCursors(ctx, client, d)
	if err != nil {
		return nil, err
	}

	reader := newRecordReader(client, d)
	reader.search = newSchemaSearch(registry, d.Topic, view.filter())
	if err := view.readRows(ctx, reader, cursors); err != nil {
		return nil, err
	}
	page.warnUnreadPartitions(cursors)
	c.decodeMessages(ctx, r, page, view.Rows...)
	return page, nil
}

// readRows sets the rows of the page, the progress and the link to the next page.
func (m *messagesView) readRows(ctx context.Context, reader *recordReader, cursors []*cursor) (err error) {
	start := time.Now()
	reader.backward = m.IsBackward()
	reader.matches = m.recordFilter()
	reader.display = displayOptions{maxKeyBytes: 1 << 10, maxValueBytes: 4 << 10, format: m.Format}
	if m.Rows, err = reader.readMerged(ctx, cursors, m.Count); err != nil {
		return err
	}
	if reader.search != nil {
		reader.search.schemas.reset(ctx)
	}

	m.Progress = decodeProgress(m.query.Get("progress"))
	m.Progress.Found += int64(len(m.Rows))
	m.Progress.Bytes += reader.bytes.Load()
	m.Progress.Took += time.Since(start)
	if cause := m.Progress.addCursors(cursors); cause != nil {
		m.SkipCause = cause.Error()
	}

	m.setNextPageURL(cursors, reader.backward)
	return nil
}

// errLeaderUnavailable marks a cursor that could not be positioned.
var errLeaderUnavailable = errors.New("partition leader is unavailable; try again")

// notStarted is the position of a partition that has been unavailable on every page so far.
const notStarted = -1

// openCursors returns a positioned cursor for each selected partition. The cursor of an unavailable
// partition has errLeaderUnavailable and must not be treated as empty.
func (m *messagesView) openCursors(
	ctx context.Context, client *userClient, d kadm.TopicDetail,
) (cursors []*cursor, err error) {
	offsets, err := fetchScanBounds(ctx, client, d.Topic)
	if err != nil {
		return nil, err
	}

	// No record before the first one at the start time can match. The end time has no such offset,
	// because a record can be older than the records before it.
	var sinceOffsets kadm.ListedOffsets
	if ms := m.since.UnixMilli(); ms > 0 {
		if sinceOffsets, err = client.ListOffsetsAfterMilli(ctx, ms, d.Topic); err != nil && len(sinceOffsets) == 0 {
			return nil, err
		}
	}

	resumeOffsets := decodeCursor(m.query.Get("on"))
	for _, partition := range d.Partitions.Sorted() {
		if m.Partition != "" && m.Partition != strconv.Itoa(int(partition.Partition)) {
			continue
		}

		// The previous page omits the partitions that it has finished; see setNextPageURL.
		next, resuming := resumeOffsets[partition.Partition]
		if resumeOffsets == nil {
			next = notStarted
		} else if !resuming {
			continue
		}

		tp := topicPartition{Topic: d.Topic, Partition: partition.Partition}
		c := &cursor{PartitionDetail: partition, logStats: offsets.statsFor(tp), next: next, step: 1}
		c.seek(max(m.firstOffset, offsetAt(sinceOffsets, tp)), m.IsBackward())
		cursors = append(cursors, c)
	}
	return cursors, nil
}

// seek restricts a new cursor to the offsets from first on, and positions it if it has not started.
// An unavailable partition retains its position for the next page.
func (c *cursor) seek(first int64, backward bool) {
	if c.Leader < 0 || c.Start < 0 || c.End < 0 {
		c.err = errLeaderUnavailable
		return
	}

	first = min(max(first, c.Start), c.End)
	if backward {
		c.Start = first
		if c.next == notStarted {
			c.next = c.End
		}
	}
	c.next = min(max(c.next, first), c.End)
}

// decodeCursor parses the per-partition resume offsets from encodeCursor. It returns nil for the
// first page.
func decodeCursor(s string) map[int32]int64 {
	if s == "" {
		return nil
	}
	all := map[int32]int64{}
	for one := range strings.SplitSeq(s, "_") {
		partition, offset, _ := strings.Cut(one, "-")
		p, partitionErr := strconv.ParseInt(partition, 10, 32)
		o, offsetErr := strconv.ParseInt(offset, 10, 64)
		if partitionErr == nil && offsetErr == nil {
			all[int32(p)] = o
		}
	}
	return all
}

// setNextPageURL sets m.Next, m.Remaining and m.Unavailable from the cursor positions.
func (m *messagesView) setNextPageURL(cursors []*cursor, backward bool) {
	positions := map[int32]int64{}
	for _, c := range cursors {
		rest := cursor{logStats: c.logStats, next: c.resumeOffset(backward)}
		switch remaining := rest.remainingOffsets(backward); {
		case c.err != nil && len(c.buffered) == 0:
			m.Unavailable++
		case remaining > 0:
			m.Remaining += remaining
		default:
			continue
		}
		positions[c.Partition] = rest.next
	}

	if len(positions) == 0 {
		return
	}

	q := m.nextPageQuery()
	q.Set("on", encodeCursor(positions))
	if m.IsSearch() {
		q.Set("progress", m.Progress.encode())
	}
	m.Next = "?" + q.Encode()
}
