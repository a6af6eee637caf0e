package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/actors/sharepartition/redrive"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// redriveView is a dead letter whose record can be written again.
type redriveView struct {
	deadletter.Opened
	Letters string // their topic
	At      string // of the letter: partition/offset

	span redrive.Span // of the letter alone
}

// isLetter reports whether a record is a dead letter.
func (p *messageView) isLetter() bool {
	return slices.ContainsFunc(p.Headers, func(h header) bool { return h.Key == deadletter.HeaderOffset })
}

func (c *Console) redrivePage(ctx context.Context, r *http.Request) (*pageData, error) {
	p, err := c.letter(ctx, r)
	if err != nil {
		return nil, err
	}
	return &pageData{Title: "Write again", Section: "topics", Body: p}, nil
}

// letter reads the one that a path names.
func (c *Console) letter(ctx context.Context, r *http.Request) (*redriveView, error) {
	record, err := c.whole(ctx, r)
	if err != nil {
		return nil, err
	}
	l, ok := deadletter.Open(record)
	if !ok {
		return nil, notFound("this is no dead letter of a share group")
	}
	span := redrive.Span{Partition: record.Partition, From: record.Offset, Upto: record.Offset + 1}
	return &redriveView{l, record.Topic, fmt.Sprintf("%d/%d", record.Partition, record.Offset), span}, nil
}

// whole is the record that a path names, with all that it has.
func (c *Console) whole(ctx context.Context, r *http.Request) (*kgo.Record, error) {
	all := &kgo.Record{}
	p, err := c.readMessage(ctx, r, displayOptions{}, func(x batch.Record) bool {
		all.Key, all.Value = slices.Clone(x.Key), slices.Clone(x.Value)
		for _, h := range x.Headers {
			all.Headers = append(all.Headers, kgo.RecordHeader{Key: h.Key, Value: slices.Clone(h.Value)})
		}
		return true
	})
	switch {
	case err != nil:
		return nil, err
	case len(all.Headers) >= shownHeaders:
		return nil, badInput("it has too many headers for this page: use troupe group redrive")
	}
	all.Topic, all.Partition, all.Offset = p.Topic, p.Partition, p.Offset
	return all, nil
}

// at is a request as if its path named a record.
func at(r *http.Request, topic string, partition int32, offset int64) *http.Request {
	there := r.Clone(r.Context())
	there.SetPathValue("topic", topic)
	there.SetPathValue("partition", strconv.Itoa(int(partition)))
	there.SetPathValue("offset", strconv.FormatInt(offset, 10))
	return there
}

// redriver writes records again with a client. It waits a little longer than that tries, whose
// error says more.
func (c *Console) redriver(client *kgo.Client) redrive.Client {
	return redrive.Client{Kafka: client, Patience: retryWithin * 3 / 2, Headers: 10 * shownHeaders, Opening: c.decompressSlots}
}

// redriveNow carries out an order while its page waits, until a fifth of the page's time is left.
func (c *Console) redriveNow(ctx context.Context, client *asker, o redrive.Order) (redrive.Outcome, error) {
	if c.redrives.Writing(o.Group) { // it may come to the same letters, or have come
		return redrive.Outcome{}, httpError{http.StatusConflict, redrive.ErrBegun.Error()}
	}
	done, err := c.acquireReadSlot(ctx)
	if err != nil {
		return redrive.Outcome{}, err
	}
	defer done()
	end, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(ctx, end.Add(-c.options.PageTimeout/5))
	defer cancel()
	out, err := c.redriver(client.raw).Run(ctx, o, nil)
	if len(out.Stuck) > 0 {
		text := fmt.Sprintf("%s; %s written", stuckAt(out.Stuck[0]), plural(out.Written, "record"))
		return out, httpError{httpStatusOf(out.Stuck[0].Err), text}
	}
	return out, err
}

// stuckAt says which letter holds up those behind it, and why.
func stuckAt(s redrive.Stuck) string {
	if errors.Is(s.Err, redrive.ErrNotRead) {
		s.Err = fmt.Errorf("%w (if it is not: its own page writes it, or troupe group redrive --topic)", s.Err)
	}
	if s.To == "" {
		return fmt.Sprintf("letter %s-%d at %d holds up those behind it: %s", s.Topic, s.Partition, s.Offset, formatError(s.Err))
	}
	return fmt.Sprintf("the record of letter %s-%d at %d was refused by %q: %s", s.Topic, s.Partition, s.Offset, s.To, formatError(s.Err))
}

// redrive writes the record of one letter again.
func (c *Console) redrive(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.ask(r)
	if err != nil {
		return "", err
	}
	p, err := c.letter(ctx, r)
	if err != nil {
		return "", err
	}
	// the button that was pressed names the topic
	order := redrive.Order{Group: p.Group, Letters: p.Letters, Spans: []redrive.Span{p.span}, Believed: []string{p.Topic}}
	out, err := c.redriveNow(ctx, client, order)
	if out.Written == 0 {
		return "", cmp.Or(err, notFound("there is nothing left of the record of this letter"))
	}
	return fmt.Sprintf("%stopics/%s/%d/%d", Path, url.PathEscape(out.Last.Topic), out.Last.Partition, out.Last.Offset), nil
}

// redrivingView is the form by which all letters of a group are written again, or all that contain
// something, and how far the last such job of the visitor is.
type redrivingView struct {
	deadLettersView
	Rate          string
	Job           *redrive.Job
	Found, Gone   int64    // letters
	Running, Over bool     // Over: it was stopped
	Troubles      []string // of the job
}

// What a visitor may choose of a job.
const usualRate, mostRate, longestFind = 100, 100_000, 1000

func redrivingOf(ctx context.Context, client *asker, r *http.Request) (p *redrivingView, err error) {
	p = &redrivingView{Rate: cmp.Or(r.FormValue("rate"), strconv.Itoa(usualRate))}
	// copies, or a job would keep all of the form that they are parts of
	p.Name, p.Find, p.IncludeRedriven = strings.Clone(r.FormValue("name")), strings.Clone(r.FormValue("find")), r.FormValue("old") != ""
	if p.DeadLetterTopic, err = lookupDeadLetterTopic(ctx, client, p.Name); err == nil && p.DeadLetterTopic == "" {
		err = notFound("this group keeps no dead letters")
	}
	return p, err
}

func (c *Console) redrivingPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	p, err := redrivingOf(ctx, client, r)
	v := &pageData{Title: "Write all again", Section: "groups", Body: p}
	if p.Job = c.redrives.Of(client.by, p.Name); p.Job == nil {
		return v, err
	}
	v.addWarning("no other can be begun", err) // this one is still to be seen, and stopped
	if p.Running = p.Job.Ended.IsZero(); p.Running {
		v.RefreshSeconds = 1
	}
	p.Found, p.Gone = p.Job.Total()
	for _, s := range p.Job.Stuck {
		p.Troubles = append(p.Troubles, stuckAt(s))
	}
	if p.Over = p.Job.Err == context.Canceled; p.Job.Err != nil && !p.Over {
		p.Troubles = append(p.Troubles, formatError(p.Job.Err))
	}
	return v, nil
}

// redriveAll begins a job, which counts letters or writes their records again, or stops it.
func (c *Console) redriveAll(ctx context.Context, r *http.Request) (string, error) {
	ask, err := c.ask(r)
	if err != nil {
		return "", err
	}
	to := url.Values{}
	for _, name := range []string{"name", "find", "old", "rate"} {
		to.Set(name, r.FormValue(name))
	}
	back := Path + "group/redrive?" + to.Encode()
	if r.PostFormValue("do") == "stop" {
		c.redrives.Stop(ask.by, r.FormValue("name"))
		return back, nil
	}
	p, err := redrivingOf(ctx, ask, r)
	if err != nil {
		return "", err
	}
	order, err := p.order(ctx, ask, r)
	if err != nil {
		return "", err
	}
	// the visitor's own client ends when they have not been seen for a while
	client, err := kgo.NewClient(ask.raw.Opts()...)
	if err != nil {
		return "", err
	}
	if err := c.redrives.Begin(ask.by, c.redriver(client), order); err != nil {
		client.Close()
		return "", httpError{http.StatusConflict, err.Error()}
	}
	return back, nil
}

// order is for the letters that are there now: those that are given up again meanwhile are left.
func (p *redrivingView) order(ctx context.Context, client *asker, r *http.Request) (o redrive.Order, err error) {
	o = redrive.Order{Group: p.Name, Letters: p.DeadLetterTopic, Matches: containing(p.Find), Remember: p.New(), Plan: r.PostFormValue("do") != "write"}
	if o.Rate, _ = strconv.Atoi(p.Rate); o.Rate < 1 || o.Rate > mostRate || len(p.Find) > longestFind {
		return o, badInput(fmt.Sprintf("the rate is 1 to %d, and what is looked for has at most %d bytes", mostRate, longestFind))
	}
	d, err := topicNamed(ctx, client, at(r, p.DeadLetterTopic, 0, 0))
	if err != nil {
		return o, err
	}
	cursors, unknown, err := p.openCursors(ctx, client, d)
	for _, c := range cursors {
		o.Spans, err = append(o.Spans, redrive.Span{Partition: c.Partition, From: c.next, Upto: c.End}), cmp.Or(err, c.err)
	}
	return o, cmp.Or(err, unknown)
}

// containing matches the letters that the list shows to who looks for a text; nil if all.
func containing(text string) func(*kgo.Record) bool {
	found := (&messageQuery{Find: text}).recordFilter()
	if found == nil {
		return nil
	}
	return func(letter *kgo.Record) bool {
		r := batch.Record{Key: letter.Key, Value: letter.Value}
		for _, h := range letter.Headers {
			r.Headers = append(r.Headers, batch.Header{Key: h.Key, Value: h.Value})
		}
		return found(r)
	}
}
