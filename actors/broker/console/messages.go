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
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/protocol/batch"
)

// messagesView is a page of a topic's records.
type messagesView struct {
	Topic      string
	Partitions []int32
	asked
	Rows     []*message
	Counts   []int
	Froms    []choice
	Expected string // where Java's producers put the key; "" if it does not matter
	There    string // the query that shows that partition alone

	Read  int64 // records
	Bytes int64
	Took  time.Duration
	Left  int64  // offsets that were not looked at
	Next  string // the query that goes on; "" at the end
}

// asked is what a page of records is to show.
type asked struct {
	Partition string // "": all
	From      string // newest, start, time or offset
	At        string // the time or the offset
	Key, Find string
	Count     int
	As        string
	Live      bool
	query     url.Values
}

// choice is one of a list.
type choice struct{ Name, Title string }

// messageFroms are where a page of records may begin.
var messageFroms = []choice{{"newest", "the newest"}, {"start", "the oldest"}, {"time", "from a time"}, {"offset", "from an offset"}}

// in is the link to the same page of one partition.
func (a asked) in(partition string) string {
	q := url.Values{}
	for k, v := range a.query {
		q[k] = v
	}
	q.Del("on")
	q.Set("partition", partition)
	return "?" + q.Encode()
}

var messageCounts = []int{20, 50, 200}

func askedBy(r *http.Request) asked {
	a := asked{
		Partition: r.FormValue("partition"), From: cmp.Or(r.FormValue("from"), "newest"), At: strings.TrimSpace(r.FormValue("at")),
		Key: r.FormValue("key"), Find: r.FormValue("find"), As: r.FormValue("as"), Live: r.FormValue("live") != "", query: r.URL.Query(),
	}
	if a.Count, _ = strconv.Atoi(r.FormValue("count")); !slices.Contains(messageCounts, a.Count) {
		a.Count = messageCounts[1]
	}
	return a
}

// matches is what a record must be; nil if any will do.
func (a *asked) matches() func(batch.Record) bool {
	if a.Key == "" && a.Find == "" {
		return nil
	}
	key, find := []byte(a.Key), []byte(a.Find)
	return func(r batch.Record) bool {
		if a.Key != "" && !bytes.Equal(r.Key, key) {
			return false
		}
		return a.Find == "" || bytes.Contains(r.Value, find) || bytes.Contains(r.Key, find) ||
			slices.ContainsFunc(r.Headers, func(h batch.Header) bool { return strings.Contains(h.Key, a.Find) || bytes.Contains(h.Value, find) })
	}
}

// timeIn reads a time as people write it: a moment in UTC, or how long ago.
func timeIn(s string, now time.Time) (time.Time, bool) {
	if d, err := time.ParseDuration(s); err == nil {
		return now.Add(-d.Abs()), true
	}
	for _, layout := range []string{time.RFC3339Nano, "2006-01-02T15:04:05", "2006-01-02 15:04:05", "2006-01-02T15:04", "2006-01-02 15:04", time.DateOnly} {
		if t, err := time.Parse(layout, s); err == nil {
			return t, true
		}
	}
	return time.Time{}, false
}

func (c *Console) messagesPage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	d, err := topicNamed(ctx, ask, r)
	if err != nil {
		return nil, err
	}
	p := &messagesView{Topic: d.Topic, Partitions: d.Partitions.Numbers(), asked: askedBy(r), Counts: messageCounts, Froms: messageFroms}
	slices.Sort(p.Partitions)
	v := &view{Title: "Messages of " + d.Topic, Section: "topics", Body: p}
	if p.Live && p.From == "newest" {
		v.Live = 2
	}
	cursors, err := p.begin(ctx, ask, d)
	if err != nil {
		return nil, err
	}
	done, err := c.reads(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	from := time.Now()
	reader := c.reader(ask, d)
	reader.back, reader.matches, reader.sizes = p.From == "newest", p.matches(), sizes{1 << 10, 4 << 10, p.As}
	p.Rows = reader.take(ctx, cursors, p.Count)
	done()
	p.Read, p.Bytes, p.Took = reader.records.Load(), reader.bytes.Load(), time.Since(from)
	v.unread(cursors)
	p.goOn(cursors, reader.back)
	c.decode(ctx, v, p.Rows...)
	if n := len(d.Partitions); p.Key != "" && p.Partition == "" && n > 1 {
		at := kgo.StickyKeyPartitioner(nil).ForTopic(d.Topic).Partition(&kgo.Record{Key: []byte(p.Key)}, n)
		p.Expected = strconv.Itoa(at)
		p.There = p.in(p.Expected)
	}
	return v, nil
}

// reads waits for a place to read records in, and returns what gives it back.
func (c *Console) reads(ctx context.Context) (done func(), err error) {
	select {
	case c.reading <- struct{}{}:
		return sync.OnceFunc(func() { <-c.reading }), nil
	case <-ctx.Done():
		return nil, errors.New("others read records here at the moment: try again")
	}
}

// errUnled is that of a cursor which could not be placed.
var errUnled = errors.New("it has no leader at the moment, or none that answers: try again")

// begin places a cursor in each partition that is to be read. Where that is not possible the
// cursor has errUnled: what is there is not known, which is not to say that nothing is.
func (p *messagesView) begin(ctx context.Context, ask *asker, d kadm.TopicDetail) (all []*cursor, err error) {
	where, err := logsOf(ctx, ask, partitionsOf(d))
	if err != nil && len(where.ends) == 0 {
		return nil, err
	}
	at, err := p.place(ctx, ask, d.Topic)
	if err != nil {
		return nil, err
	}
	goOn := resumed(p.query.Get("on"))
	for _, one := range d.Partitions.Sorted() {
		if p.Partition != "" && p.Partition != strconv.Itoa(int(one.Partition)) {
			continue
		}
		next, begun := goOn[one.Partition]
		if goOn != nil && !begun {
			continue
		}
		c := &cursor{PartitionDetail: one, extent: where.at(place{d.Topic, one.Partition}), step: 1}
		if all = append(all, c); one.Leader < 0 || c.Start < 0 || c.End < 0 {
			c.err = errUnled
			continue
		}
		if !begun {
			next = at(c.extent, one.Partition)
		}
		c.next = min(max(next, c.Start), c.End)
	}
	return all, nil
}

// place tells where to begin in a partition whose log is known.
func (p *messagesView) place(ctx context.Context, ask *asker, topic string) (at func(log extent, partition int32) int64, err error) {
	switch p.From {
	case "newest":
		return func(e extent, _ int32) int64 { return e.End }, nil
	case "start":
		return func(e extent, _ int32) int64 { return e.Start }, nil
	case "offset":
		offset, err := strconv.ParseInt(p.At, 10, 64)
		if err != nil {
			return nil, badInput("from an offset: " + strconv.Quote(p.At) + " is no number")
		}
		return func(extent, int32) int64 { return offset }, nil
	case "time":
		then, ok := timeIn(p.At, time.Now())
		if !ok {
			return nil, badInput("from a time: " + strconv.Quote(p.At) + " is none; write 15m for a quarter of an hour ago, or 2026-01-31 13:00 in UTC")
		}
		found, err := ask.ListOffsetsAfterMilli(ctx, then.UnixMilli(), topic)
		if err != nil && len(found) == 0 {
			return nil, err
		}
		return func(_ extent, partition int32) int64 { return offsetAt(found, place{topic, partition}) }, nil
	}
	return nil, badInput("from is newest, start, time or offset")
}

// resumed reads where partitions go on; nil if they begin.
func resumed(s string) map[int32]int64 {
	if s == "" {
		return nil
	}
	all := map[int32]int64{}
	for one := range strings.SplitSeq(s, "_") {
		partition, offset, _ := strings.Cut(one, "-")
		p, err := strconv.ParseInt(partition, 10, 32)
		if o, err2 := strconv.ParseInt(offset, 10, 64); err == nil && err2 == nil {
			all[int32(p)] = o
		}
	}
	return all
}

// goOn makes the link to what comes next.
func (p *messagesView) goOn(all []*cursor, back bool) {
	var on []string
	for _, c := range all {
		if len(c.held) == 0 && c.done(back) {
			continue
		}
		at := *c
		at.next, at.held = c.resume(back), nil
		p.Left += at.left(back)
		on = append(on, strconv.Itoa(int(c.Partition))+"-"+strconv.FormatInt(at.next, 10))
	}
	if on == nil {
		return
	}
	q := url.Values{}
	for k, v := range p.query {
		q[k] = v
	}
	q.Del("live")
	q.Set("on", strings.Join(on, "_"))
	p.Next = "?" + q.Encode()
}

// messageView is one record.
type messageView struct {
	Topic string
	*message
	Before, After int64 // offsets
}

// cursorAt is placed in one partition of a topic, at an offset or as near to it as there are any.
func cursorAt(
	ctx context.Context, ask *asker, d kadm.TopicDetail, partition string, offset int64,
) (*cursor, error) {
	from := asked{Partition: partition, From: "offset", At: strconv.FormatInt(offset, 10)}
	all, err := (&messagesView{asked: from}).begin(ctx, ask, d)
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

// oneMessage reads the record that a path names. That it is not found is said only if it was
// looked for: a letter whose record is gone is never offered again.
func (c *Console) oneMessage(ctx context.Context, r *http.Request, s sizes, matches func(batch.Record) bool) (*messageView, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	d, err := topicNamed(ctx, ask, r)
	if err != nil {
		return nil, err
	}
	offset, err := strconv.ParseInt(r.PathValue("offset"), 10, 64)
	if err != nil {
		return nil, notFound(strconv.Quote(r.PathValue("offset")) + " is no offset")
	}
	one, err := cursorAt(ctx, ask, d, r.PathValue("partition"), offset)
	if err != nil {
		return nil, err
	}
	done, err := c.reads(ctx)
	if err != nil {
		return nil, err
	}
	defer done()
	reader := c.reader(ask, d)
	reader.sizes, reader.matches = s, func(x batch.Record) bool { return x.Offset == offset && (matches == nil || matches(x)) }
	if one.next == offset && offset < one.End {
		if reader.read(ctx, []*cursor{one}); one.err != nil {
			return nil, one.err
		}
		if one.settle(one.held); len(one.held) > 0 {
			return &messageView{Topic: d.Topic, message: one.held[0], Before: max(offset-1, one.Start), After: min(offset+1, one.End-1)}, nil
		}
	}
	return nil, notFound("there is no record at offset " + strconv.FormatInt(offset, 10) + ": it was deleted, or has not been written, or ends a transaction")
}

func (c *Console) messagePage(ctx context.Context, r *http.Request) (*view, error) {
	p, err := c.oneMessage(ctx, r, sizes{16 << 10, 256 << 10, r.FormValue("as")}, nil)
	if err != nil {
		return nil, err
	}
	v := &view{Title: p.Topic + " " + strconv.Itoa(int(p.Partition)) + ":" + strconv.FormatInt(p.Offset, 10), Section: "topics", Body: p}
	c.decode(ctx, v, p.message)
	return v, nil
}

// download sends a key or a value as it is. No browser shows it: it may be a page.
func (c *Console) download(w http.ResponseWriter, r *http.Request) {
	ctx, cancel := context.WithTimeout(r.Context(), c.options.PageTime)
	defer cancel()
	part := r.PathValue("part")
	if part != "key" && part != "value" {
		c.fail(w, r, notFound("a record has a key and a value"))
		return
	}
	var all []byte
	_, err := c.oneMessage(ctx, r, sizes{}, func(x batch.Record) bool {
		if all = bytes.Clone(x.Value); part == "key" {
			all = bytes.Clone(x.Key)
		}
		return true
	})
	if err != nil {
		c.fail(w, r, err)
		return
	}
	w.Header().Set("Content-Type", "application/octet-stream")
	w.Header().Set("Content-Disposition", `attachment; filename="`+part+"-"+r.PathValue("partition")+"-"+r.PathValue("offset")+`"`)
	_, _ = w.Write(all) // the client went away
}
