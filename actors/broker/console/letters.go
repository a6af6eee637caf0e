package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/sharepartition/redrive"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// lettersView is a page of the dead letters of a share group, as the plan of writing their
// records again.
type lettersView struct {
	Name    string // of the group
	Letters string // their topic; "": it keeps none
	Find    string
	Old     bool // those that were written again, too
	On      string
	Rows    []letterRow
	Upto    string // where the next page goes on
	More    bool   // there may be letters on it
	Unread  bool   // not all partitions could be read

	Written, Gone, Left int // by the form that led here
}

// letterRow is a letter that can be ticked.
type letterRow struct {
	*message
	Of  deadletter.Opened
	Why string
}

// New reports whether the page has all letters that were not written again yet: then it is
// remembered that they were.
func (p *lettersView) New() bool { return p.Find == "" && !p.Old && p.On == "" }

// shownLetters is how many letters a page has.
const shownLetters = 100

func (c *Console) lettersPage(ctx context.Context, r *http.Request) (*view, error) {
	ask, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	p := &lettersView{Name: r.FormValue("name"), Find: r.FormValue("find"), Old: r.FormValue("old") != "", On: r.FormValue("on")}
	p.Written, _ = strconv.Atoi(r.FormValue("written"))
	p.Gone, _ = strconv.Atoi(r.FormValue("gone"))
	p.Left, _ = strconv.Atoi(r.FormValue("left"))
	v := &view{Title: "Dead letters", Section: "groups", Body: p}
	if p.Letters, err = lettersOf(ctx, ask, p.Name); err != nil || p.Letters == "" {
		return v, err
	}
	d, err := topicNamed(ctx, ask, at(r, p.Letters, 0, 0))
	if err == nil {
		err = c.fill(ctx, ask, d, v, p)
	}
	if statusOf(err) == http.StatusNotFound {
		err = nil // the first letter makes the topic
	}
	return v, err
}

// lettersOf is the topic that a group's settings name for its letters.
func lettersOf(ctx context.Context, ask *asker, group string) (string, error) {
	r, of := kmsg.NewPtrDescribeConfigsRequest(), kmsg.NewDescribeConfigsRequestResource()
	of.ResourceType, of.ResourceName, of.ConfigNames = kmsg.ConfigResourceTypeGroupConfig, group, []string{configdef.DeadLetterTopic}
	r.Resources = append(r.Resources, of)
	answer, err := r.RequestWith(ctx, ask.raw)
	if err != nil {
		return "", err
	}
	for _, of := range answer.Resources {
		for _, s := range of.Configs {
			if s.Value != nil && s.Name == configdef.DeadLetterTopic {
				return *s.Value, nil
			}
		}
		err = kerr.ErrorForCode(of.ErrorCode)
	}
	return "", err
}

// begin places a cursor in each partition of the letters, at the first that is meant. unknown is
// why that may be one that was written again.
func (p *lettersView) begin(ctx context.Context, ask *asker, d kadm.TopicDetail) (all []*cursor, unknown, err error) {
	from := &messagesView{asked: asked{From: "start", query: url.Values{"on": {p.On}}}}
	if all, err = from.begin(ctx, ask, d); err != nil || p.On != "" || p.Old {
		return all, nil, err
	}
	written, unknown := ask.FetchOffsets(ctx, deadletter.Memory(p.Name))
	for _, c := range all {
		if o, ok := written.Lookup(d.Topic, c.Partition); ok {
			c.next = min(max(c.next, o.At), c.End)
		}
	}
	return all, unknown, nil
}

// fill reads the letters of a page, the oldest first.
func (c *Console) fill(ctx context.Context, ask *asker, d kadm.TopicDetail, v *view, p *lettersView) error {
	cursors, unknown, err := p.begin(ctx, ask, d)
	if err != nil {
		return err
	}
	v.note("which were written again already is not known", unknown)
	done, err := c.reads(ctx)
	if err != nil {
		return err
	}
	defer done()
	reader := c.reader(ask, d)
	reader.sizes, reader.matches = sizes{key: 512, value: 512}, p.matches
	for _, m := range reader.take(ctx, cursors, shownLetters) {
		if l, ok := deadletter.Open(headersOf(m)); ok {
			p.Rows = append(p.Rows, letterRow{m, l, m.header(deadletter.HeaderMessage)})
		}
	}
	p.Unread = v.unread(cursors) > 0
	upto := map[int32]int64{}
	for _, c := range cursors {
		if errors.Is(c.err, errUnled) {
			continue // it is not known where it goes on
		}
		upto[c.Partition] = c.resume(false)
		p.More = p.More || len(c.held) > 0 || c.left(false) > 0
	}
	p.Upto = resumeAt(upto)
	return nil
}

// matches reports whether a record is a letter that the page is to have.
func (p *lettersView) matches(r batch.Record) bool {
	ours := slices.ContainsFunc(r.Headers, func(h batch.Header) bool { return h.Key == deadletter.HeaderGroup && string(h.Value) == p.Name })
	found := (&asked{Find: p.Find}).matches()
	return ours && (found == nil || found(r))
}

// headersOf is a record with the headers that a page has of it.
func headersOf(m *message) *kgo.Record {
	r := &kgo.Record{}
	if m.Key.Is != "null" || m.Value.Is != "null" {
		r.Value = []byte{} // it has something of its record
	}
	for _, h := range m.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: []byte(h.Value.Text)})
	}
	return r
}

func (m *message) header(name string) string {
	for _, h := range m.Headers {
		if h.Key == name {
			return h.Value.Text
		}
	}
	return ""
}

// redriveLetters writes the records of the letters again that were ticked.
func (c *Console) redriveLetters(ctx context.Context, r *http.Request) (string, error) {
	ask, err := c.ask(r)
	if err != nil {
		return "", err
	}
	p := &lettersView{Name: r.PostFormValue("name"), Find: r.PostFormValue("find"), Old: r.PostFormValue("old") != "", On: r.PostFormValue("on")}
	if p.Letters, err = lettersOf(ctx, ask, p.Name); err != nil {
		return "", err
	}
	rows := r.PostForm["row"]
	if p.Letters == "" || len(rows) == 0 || len(rows) > shownLetters {
		return "", badInput(fmt.Sprintf("1 to %d letters can be written again at a time, these are %d", shownLetters, len(rows)))
	}
	upto, ticked := resumed(r.PostFormValue("upto")), spansOf(rows)
	order := redrive.Order{Group: p.Name, Letters: p.Letters, Spans: ticked}
	if order.Remember = p.New() && r.PostFormValue("listed") == strconv.Itoa(len(rows)); order.Remember {
		order.Spans = withEnds(ticked, upto)
	}
	out, failed := c.redriveNow(ctx, ask, order)
	left := leave(ticked, out.Next, upto)
	if failed == context.DeadlineExceeded && left > 0 {
		failed = nil // the page says how many are left
	}
	_, gone := out.Total()
	to := url.Values{"name": {p.Name}, "written": {fmt.Sprint(out.Written)}, "gone": {fmt.Sprint(gone)}, "left": {fmt.Sprint(left)}}
	if !order.Remember || failed != nil {
		// nothing else is sure to keep what was written from being ticked again, here or if the form
		// is shown
		r.Form.Set("on", resumeAt(upto))
		to.Set("on", resumeAt(upto))
		to.Set("find", p.Find)
		if p.Old {
			to.Set("old", "1")
		}
	}
	return Path + "group/letters?" + to.Encode(), failed
}

// spansOf are the letters that rows name, in order and each once.
func spansOf(rows []string) (all []redrive.Span) {
	for _, row := range rows {
		one, _, _ := strings.Cut(row, "_")
		for partition, offset := range resumed(one) {
			all = append(all, redrive.Span{Partition: partition, From: offset, Upto: offset + 1})
		}
	}
	slices.SortFunc(all, func(a, b redrive.Span) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	return slices.Compact(all)
}

// withEnds is all letters of a page, and where it ends in each partition: what lies between them is
// of other groups, and is remembered with them.
func withEnds(ticked []redrive.Span, upto map[int32]int64) []redrive.Span {
	all := slices.Clone(ticked)
	for _, partition := range slices.Sorted(maps.Keys(upto)) {
		all = append(all, redrive.Span{Partition: partition, From: upto[partition], Upto: upto[partition]})
	}
	slices.SortStableFunc(all, func(a, b redrive.Span) int { return cmp.Compare(a.Partition, b.Partition) })
	return all
}

// leave takes upto back to before the letters that are not done with, and counts them.
func leave(ticked []redrive.Span, next, upto map[int32]int64) (left int) {
	for _, s := range ticked {
		if s.From < next[s.Partition] {
			continue
		}
		left++
		if was, ok := upto[s.Partition]; ok {
			upto[s.Partition] = min(was, s.From)
		}
	}
	return left
}

// resumeAt writes what resumed reads.
func resumeAt(upto map[int32]int64) string {
	var all []string
	for _, partition := range slices.Sorted(maps.Keys(upto)) {
		all = append(all, fmt.Sprintf("%d-%d", partition, upto[partition]))
	}
	return strings.Join(all, "_")
}
