package console

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// messagesView is the template data for one page of a topic's records.
type messagesView struct {
	Topic      string
	Partitions []int32
	messageQuery
	Rows            []*message
	Counts          []int
	StartChoices    []choice
	KeyPartition    string // the Java default partitioner's choice for Key, if relevant
	KeyPartitionURL string // query string that selects KeyPartition

	Read      int64 // records scanned
	Bytes     int64
	Took      time.Duration
	Remaining int64  // offsets not yet scanned
	Next      string // query string of the next page; empty on the last page
}

// messageQuery holds the parameters of a messages page.
type messageQuery struct {
	Partition string // empty for all partitions
	From      string // newest, start, time or offset
	At        string // the time or the offset
	Key, Find string
	Header    string // see recordcodec.Filter
	Field     string // see recordcodec.Filter
	Count     int
	Format    string
	Live      bool
	query     url.Values
}

// choice is an option of an HTML select element.
type choice struct{ Name, Title string }

// messageStartChoices lists the start positions of a messages page.
var messageStartChoices = []choice{
	{"newest", "newest"}, {"start", "oldest"}, {"time", "timestamp"}, {"offset", "offset"},
}

// partitionURL returns the same query restricted to one partition.
func (m messageQuery) partitionURL(partition string) string {
	q := url.Values{}
	for k, v := range m.query {
		q[k] = v
	}
	q.Del("on")
	q.Set("partition", partition)
	return "?" + q.Encode()
}

// maxFilterBytes limits a search condition, which is processed again for every record.
const maxFilterBytes = 4 << 10

var messageCounts = []int{20, 50, 200}

func parseMessageQuery(r *http.Request) messageQuery {
	query := messageQuery{
		Partition: r.FormValue("partition"),
		From:      cmp.Or(r.FormValue("from"), "newest"),
		At:        strings.TrimSpace(r.FormValue("at")),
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

func (m *messageQuery) filter() recordcodec.Filter {
	return recordcodec.Filter{Key: m.Key, Text: m.Find, Header: m.Header, Field: m.Field}
}

// recordFilter returns the query's predicate for undecoded records, or nil if all records match.
func (m *messageQuery) recordFilter() func(batch.Record) bool {
	filter := m.filter()
	if filter == (recordcodec.Filter{}) {
		return nil
	}
	return func(r batch.Record) bool { return filter.Matches(r, recordcodec.Decoded{}, recordcodec.Decoded{}) }
}

// parseTimeInput parses a timestamp, in UTC by default, or a duration before now.
func parseTimeInput(s string, now time.Time) (time.Time, bool) {
	if d, err := time.ParseDuration(s); err == nil {
		return now.Add(-d.Abs()), true
	}
	for _, layout := range []string{
		time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04",
		time.DateOnly,
	} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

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
	if view.Live && view.From == "newest" {
		page.RefreshSeconds = 2
	}

	if max(len(view.Key), len(view.Find), len(view.Field)) > maxFilterBytes {
		return nil, badInput(fmt.Sprintf("a search condition must have at most %d bytes", maxFilterBytes))
	}

	registry, err := c.recordSchemas(r)
	if err != nil {
		return nil, err
	}
	cursors, err := view.openCursors(ctx, client, d)
	if err != nil {
		return nil, err
	}

	start := time.Now()
	reader := newRecordReader(client, d)
	reader.backward = view.From == "newest"
	reader.matches = view.recordFilter()
	reader.display = displayOptions{maxKeyBytes: 1 << 10, maxValueBytes: 4 << 10, format: view.Format}
	reader.search = newSchemaSearch(registry, d.Topic, view.filter())
	reader.parsesJSON = view.Field != ""
	view.Rows, err = reader.readMerged(ctx, cursors, view.Count)
	if err != nil {
		return nil, err
	}

	if reader.search != nil {
		reader.search.schemas.reset(ctx)
	}
	view.Read = reader.records
	view.Bytes = reader.bytes.Load()
	view.Took = time.Since(start)
	page.warnUnreadPartitions(cursors)
	view.setNextPageURL(cursors, reader.backward)

	c.decodeMessages(ctx, r, page, view.Rows...)
	if s := reader.search; s != nil {
		page.addWarning("some records were searched without decoding", s.err)
		if s.hasKeySchema {
			return page, nil // The partition depends on the encoded key, including its schema ID.
		}
	}

	if n := len(d.Partitions); view.Key != "" && view.Partition == "" && n > 1 {
		at := kgo.StickyKeyPartitioner(nil).ForTopic(d.Topic).Partition(&kgo.Record{Key: []byte(view.Key)}, n)
		view.KeyPartition = strconv.Itoa(at)
		view.KeyPartitionURL = view.partitionURL(view.KeyPartition)
	}
	return page, nil
}

// errLeaderUnavailable marks a cursor that could not be positioned.
var errLeaderUnavailable = errors.New("partition leader is unavailable; try again")

// openCursors returns a positioned cursor for each selected partition. The cursor of an unavailable
// partition has errLeaderUnavailable and must not be treated as empty.
func (m *messagesView) openCursors(
	ctx context.Context, client *userClient, d kadm.TopicDetail,
) (cursors []*cursor, err error) {
	offsets, err := fetchScanBounds(ctx, client, d.Topic)
	if err != nil {
		return nil, err
	}
	startOffset, err := m.startOffsetFunc(ctx, client, d.Topic)
	if err != nil {
		return nil, err
	}

	resumeOffsets := decodeCursor(m.query.Get("on"))
	for _, partition := range d.Partitions.Sorted() {
		if m.Partition != "" && m.Partition != strconv.Itoa(int(partition.Partition)) {
			continue
		}

		next, resuming := resumeOffsets[partition.Partition]

		// The previous page omits the partitions that it has finished; see setNextPageURL.
		if resumeOffsets != nil && !resuming {
			continue
		}

		c := &cursor{
			PartitionDetail: partition,
			logStats:        offsets.statsFor(topicPartition{Topic: d.Topic, Partition: partition.Partition}),
			step:            1,
		}
		cursors = append(cursors, c)
		if partition.Leader < 0 || c.Start < 0 || c.End < 0 {
			c.err = errLeaderUnavailable
			continue
		}

		if !resuming {
			next = startOffset(c.logStats, partition.Partition)
		}
		c.next = min(max(next, c.Start), c.End)
	}
	return cursors, nil
}

// startOffsetFunc returns a function that computes the query's start offset in a partition.
func (m *messagesView) startOffsetFunc(
	ctx context.Context, client *userClient, topic string,
) (startOffset func(log logStats, partition int32) int64, err error) {
	switch m.From {
	case "newest":
		return func(e logStats, _ int32) int64 { return e.End }, nil
	case "start":
		return func(e logStats, _ int32) int64 { return e.Start }, nil
	case "offset":
		offset, err := strconv.ParseInt(m.At, 10, 64)
		if err != nil {
			return nil, badInput("invalid start offset " + strconv.Quote(m.At) + ": must be an integer")
		}
		return func(logStats, int32) int64 { return offset }, nil
	case "time":
		timestamp, ok := parseTimeInput(m.At, time.Now())
		if !ok {
			return nil, badInput("invalid start time " + strconv.Quote(m.At) +
				": use a duration such as 15m or a UTC time such as 2026-01-31 13:00")
		}

		found, err := client.ListOffsetsAfterMilli(ctx, timestamp.UnixMilli(), topic)
		if err != nil && len(found) == 0 {
			return nil, err
		}
		return func(_ logStats, partition int32) int64 {
			return offsetAt(found, topicPartition{Topic: topic, Partition: partition})
		}, nil
	}
	return nil, badInput("start position must be newest, start, time or offset")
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

// setNextPageURL sets m.Next and m.Remaining from the cursor positions.
func (m *messagesView) setNextPageURL(cursors []*cursor, backward bool) {
	var positions []string
	for _, c := range cursors {
		if len(c.buffered) == 0 && c.isExhausted(backward) {
			continue
		}

		at := *c
		at.next = c.resumeOffset(backward)
		at.buffered = nil
		m.Remaining += at.remainingOffsets(backward)
		positions = append(positions, strconv.Itoa(int(c.Partition))+"-"+strconv.FormatInt(at.next, 10))
	}

	if positions == nil {
		return
	}

	q := url.Values{}
	for k, v := range m.query {
		q[k] = v
	}
	q.Del("live")
	q.Set("on", strings.Join(positions, "_"))
	m.Next = "?" + q.Encode()
}

// messageView is the template data for a single record.
type messageView struct {
	Topic string
	*message
	Before, After int64  // adjacent offsets
	WriteTrace    string // see findWriteTrace
}

// cursorAt returns a cursor for one partition at offset, clamped to the log's range.
func cursorAt(
	ctx context.Context, client *userClient, d kadm.TopicDetail, partition string, offset int64,
) (*cursor, error) {
	from := messageQuery{Partition: partition, From: "offset", At: strconv.FormatInt(offset, 10)}
	all, err := (&messagesView{messageQuery: from}).openCursors(ctx, client, d)
	switch {
	case err != nil:
		return nil, err
	case len(all) == 0:
		return nil, notFound("topic " + d.Topic + " has no partition " + strconv.Quote(partition))
	case all[0].err != nil:
		return nil, fmt.Errorf("partition %s of %s cannot be read: %w", partition, d.Topic, all[0].err)
	}
	return all[0], nil
}

// readMessage reads the record that the request path identifies. It returns a not-found error only
// if the record is absent, never because its partition is unavailable: a missing source record is
// treated as permanently lost.
func (c *Console) readMessage(
	ctx context.Context, r *http.Request, s displayOptions, matches func(batch.Record) bool,
) (*messageView, error) {
	return c.readMessageWithHeaders(ctx, r, s, maxHeadersShown, matches)
}

// readMessageWithHeaders is like readMessage, but passes up to maxHeaders headers to matches.
func (c *Console) readMessageWithHeaders(
	ctx context.Context, r *http.Request, s displayOptions, maxHeaders int, matches func(batch.Record) bool,
) (*messageView, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := describePathTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	offset, err := strconv.ParseInt(r.PathValue("offset"), 10, 64)
	if err != nil {
		return nil, notFound(strconv.Quote(r.PathValue("offset")) + " is not a valid offset")
	}
	cur, err := cursorAt(ctx, client, d, r.PathValue("partition"), offset)
	if err != nil {
		return nil, err
	}

	reader := newRecordReader(client, d)
	reader.maxHeaders = maxHeaders
	reader.display = s
	reader.matches = func(x batch.Record) bool {
		return x.Offset == offset && (matches == nil || matches(x))
	}

	// cursorAt clamps the position, so a different position means that the offset is outside the
	// log.
	if cur.next == offset && offset < cur.End {
		if err := reader.readOne(ctx, cur); err != nil {
			return nil, err
		}
		cur.labelUnstableRecords(cur.buffered)
		if len(cur.buffered) > 0 && cur.buffered[0].Offset == offset {
			s.formatMessage(cur.buffered[0])
			reqmem.Adjust(ctx, int64(cur.buffered[0].formattedBytes()))
			return &messageView{
				Topic:   d.Topic,
				message: cur.buffered[0],
				Before:  max(offset-1, cur.Start),
				After:   min(offset+1, cur.End-1),
			}, nil
		}
	}
	return nil, notFound("no record at offset " + strconv.FormatInt(offset, 10) +
		": it was deleted, has not been written yet, or is a transaction marker")
}

// recordPageDisplay returns the display options of a page that shows a single record.
func recordPageDisplay(format string) displayOptions {
	return displayOptions{maxKeyBytes: 16 << 10, maxValueBytes: maxConvertedBytes, format: format}
}

func (c *Console) messagePage(ctx context.Context, r *http.Request) (*pageData, error) {
	p, err := c.readMessage(ctx, r, recordPageDisplay(r.FormValue("as")), nil)
	if err != nil {
		return nil, err
	}

	p.WriteTrace = c.findWriteTrace(ctx, p)
	v := &pageData{
		Title:   p.Topic + " " + strconv.Itoa(int(p.Partition)) + ":" + strconv.FormatInt(p.Offset, 10),
		Section: "topics",
		Body:    p,
	}
	c.decodeMessages(ctx, r, v, p.message)
	return v, nil
}

// handleDownload sends a raw key or value as an attachment, so that browsers never render it as
// HTML.
func (c *Console) handleDownload(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTimeout)
	defer cancel()

	part := r.PathValue("part")
	if part != "key" && part != "value" {
		c.renderError(w, r, notFound("only a record's key or value can be downloaded"))
		return
	}

	var data []byte
	p, err := c.readMessage(ctx, r, displayOptions{}, func(x batch.Record) bool {
		selected := x.Value
		if part == "key" {
			selected = x.Key
		}
		// The reader has waited for memory for this record, and releases it before the download.
		reqmem.Adjust(ctx, int64(len(selected)))
		data = bytes.Clone(selected)
		return true
	})

	if err == nil && p.Unreadable != "" {
		err = errors.New(p.Unreadable)
	}
	if err != nil {
		c.renderError(w, r, err)
		return
	}

	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+part+"-"+r.PathValue("partition")+"-"+
		r.PathValue("offset")+`"`)
	w.Header().Set("Content-Length", strconv.Itoa(len(data)))
	_, _ = newResponseBody(w, http.StatusOK).Write(data) // the client detects a short response
}
