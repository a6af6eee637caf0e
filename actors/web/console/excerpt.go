package console

import (
	"bytes"
	"cmp"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/recordcodec"
)

// maxHeaderBytes limits the total size of a record's displayed header names and values. On the page
// of a single record, it leaves room for a stack trace.
func (o displayOptions) maxHeaderBytes() int { return max(16<<10, o.maxValueBytes) }

// excerpt is a copy of the start of a key or value. It does not retain the decompressed batch.
type excerpt struct {
	head   []byte             // nil for null
	size   int                // original size in bytes
	format recordcodec.Format // of the whole data, because a prefix of JSON is not valid
}

func newExcerpt(b []byte, maxSize int) excerpt {
	return excerpt{head: bytes.Clone(b[:min(len(b), maxSize)]), size: len(b), format: recordcodec.Detect(b)}
}

func (e excerpt) isTruncated() bool { return len(e.head) < e.size }

func copyPrefix(s string, maxSize int) string { return strings.Clone(s[:min(len(s), maxSize)]) }

// recordExcerpt holds the unformatted parts of a record that a page can display.
type recordExcerpt struct {
	key, value excerpt
	headers    []headerExcerpt
}

type headerExcerpt struct {
	key   string
	value excerpt
}

// newMessage returns a message that holds an excerpt of r. Call formatMessage before displaying it.
func (o displayOptions) newMessage(r batch.Record) *message {
	moreHeaders := len(r.Headers) > maxHeadersShown
	r.Headers = r.Headers[:min(len(r.Headers), maxHeadersShown)]
	e := &recordExcerpt{
		key:     newExcerpt(r.Key, o.maxKeyBytes),
		value:   newExcerpt(r.Value, o.maxValueBytes),
		headers: make([]headerExcerpt, len(r.Headers)),
	}
	m := &message{Offset: r.Offset, Time: time.UnixMilli(r.Timestamp), MoreHeaders: moreHeaders, excerpt: e}

	maxSize := max(o.maxKeyBytes, o.maxValueBytes)
	for truncatedHeaderBytes(r.Headers, maxSize) > o.maxHeaderBytes() {
		maxSize /= 2
	}

	for i, h := range r.Headers {
		m.Trace = cmp.Or(m.Trace, parseTraceHeader(h))
		e.headers[i] = headerExcerpt{key: copyPrefix(h.Key, maxSize), value: newExcerpt(h.Value, maxSize)}
	}
	return m
}

// truncatedHeaderBytes returns the size of headers if each name and value is limited to maxSize.
func truncatedHeaderBytes(headers []batch.Header, maxSize int) (total int) {
	for _, h := range headers {
		total += min(len(h.Key), maxSize) + min(len(h.Value), maxSize)
	}
	return total
}

// formatMessage replaces the excerpt of m with the formatted key, value and headers.
func (o displayOptions) formatMessage(m *message) {
	e := m.excerpt
	m.excerpt = nil
	if m.Unreadable != "" {
		return
	}

	m.Key = formatContent(e.key, maxIndentFactor*o.maxKeyBytes, o.format)
	m.Value = formatContent(e.value, maxIndentFactor*o.maxValueBytes, o.format)

	stored := batch.Record{Key: e.key.head, Value: e.value.head}
	for _, h := range e.headers {
		if !h.value.isTruncated() {
			stored.Headers = append(stored.Headers, batch.Header{Key: h.key, Value: h.value.head})
		}
		// Most headers are displayed on one line, so they are not indented.
		m.Headers = append(m.Headers, header{
			Key:   escapeControlChars(h.key, false),
			Value: formatContent(h.value, 0, o.format),
		})
	}

	if o.format == formatAuto {
		m.Key.stored, m.Value.stored = recordcodec.Fields("", stored) // decode adds the topic
	}
}

// Estimated sizes of a message and of each header, without their data.
const (
	messageOverheadBytes = 1 << 10
	headerOverheadBytes  = 256
)

// maxExcerptBytes returns the maximum size of a message before it is formatted.
func (o displayOptions) maxExcerptBytes() int {
	const headerExcerptBytes = 64
	return messageOverheadBytes + o.maxKeyBytes + o.maxValueBytes +
		o.maxHeaderBytes() + maxHeadersShown*headerExcerptBytes
}

// formattedBytes returns the size of m after formatMessage.
func (m *message) formattedBytes() int {
	n := messageOverheadBytes + len(m.Key.Text) + len(m.Key.stored.Data) + len(m.Value.Text) + len(m.Value.stored.Data)
	for _, h := range m.Headers {
		n += headerOverheadBytes + len(h.Key) + len(h.Value.Text)
	}
	return n
}
