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

	"github.com/troupe-mq/troupe/actors/client/adminclient"
	"github.com/troupe-mq/troupe/actors/client/redrive"
	"github.com/troupe-mq/troupe/actors/internal/reqmem"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/batch"
)

// redriveView is the template data for confirming the redrive of one dead-letter record.
type redriveView struct {
	deadletter.Origin
	DeadLetterTopic string
	TopicID         string // of DeadLetterTopic
	At              string // "partition/offset" of the dead-letter record
	IsRedriven      bool   // the record was redriven before

	span redrive.Span // contains only this record
}

// isDeadLetter reports whether the record has a dead-letter source offset header.
func (v *messageView) isDeadLetter() bool {
	return slices.ContainsFunc(v.Headers, func(h header) bool { return h.Key == deadletter.HeaderOffset })
}

func (c *Console) redrivePage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	d, err := describeCurrentTopic(ctx, client, r)
	if err != nil {
		return nil, err
	}

	p, err := c.readDeadLetter(ctx, r)
	if err != nil {
		return nil, err
	}
	p.TopicID = d.ID.String()

	page := &pageData{Title: "Redrive record", Section: "topics", Body: p}
	progress, err := loadRedriveProgress(ctx, client, p.Group, p.DeadLetterTopic)
	page.addWarning("cannot determine whether the record was already redriven", err)
	p.IsRedriven = progress[p.span.Partition].Contains(p.span.From)
	return page, nil
}

func loadRedriveProgress(ctx context.Context, client *userClient, group, topic string) (redrive.Progress, error) {
	if err := client.permissions.Group(deadletter.RedriveGroupID(group)).require(authz.Describe); err != nil {
		return nil, err
	}
	return redrive.LoadProgress(ctx, client.Client, group, topic)
}

// readDeadLetter reads and parses the dead-letter record that the request path identifies.
func (c *Console) readDeadLetter(ctx context.Context, r *http.Request) (*redriveView, error) {
	record, err := c.readOriginHeaders(ctx, r)
	if err != nil {
		return nil, err
	}

	origin, ok := deadletter.ParseOrigin(record)
	if !ok {
		return nil, notFound("record is not a share group dead-letter record")
	}

	span := redrive.Span{Partition: record.Partition, From: record.Offset, Upto: record.Offset + 1}
	return &redriveView{
		Origin:          origin,
		DeadLetterTopic: record.Topic,
		At:              fmt.Sprintf("%d/%d", record.Partition, record.Offset),
		span:            span,
	}, nil
}

// readOriginHeaders returns the record that the request path identifies, reduced to the parts that
// deadletter.ParseOrigin needs.
func (c *Console) readOriginHeaders(ctx context.Context, r *http.Request) (*kgo.Record, error) {
	const maxBytes = 32 << 10 // exceeds any group ID or topic name
	record := &kgo.Record{}
	p, err := c.readMessage(ctx, r, displayOptions{}, func(x batch.Record) bool {
		// Empty excerpts preserve only whether the key and the value are null.
		record.Key = newExcerpt(x.Key, 0).head
		record.Value = newExcerpt(x.Value, 0).head
		for _, h := range x.Headers {
			record.Headers = append(record.Headers, kgo.RecordHeader{
				Key: copyPrefix(h.Key, maxBytes), Value: newExcerpt(h.Value, maxBytes).head,
			})
		}
		return true
	})
	switch {
	case err != nil:
		return nil, err
	case len(record.Headers) >= maxHeadersShown:
		return nil, badInput("record has too many headers for the console; use troupe group redrive")
	}

	record.Topic = p.Topic
	record.Partition = p.Partition
	record.Offset = p.Offset
	return record, nil
}

// withRecordPath returns a copy of r whose path values identify the given record.
func withRecordPath(r *http.Request, topic string, partition int32, offset int64) *http.Request {
	clone := r.Clone(r.Context())
	clone.SetPathValue("topic", topic)
	clone.SetPathValue("partition", strconv.Itoa(int(partition)))
	clone.SetPathValue("offset", strconv.FormatInt(offset, 10))
	return clone
}

// newRedriveClient returns a redrive client. Its timeout exceeds the Kafka client's retry timeout,
// so that the more specific Kafka error is reported.
func (c *Console) newRedriveClient(client *kgo.Client) redrive.Client {
	return redrive.Client{
		Kafka:           client,
		Timeout:         clientRetryTimeout * 3 / 2,
		MaxHeaders:      10 * maxHeadersShown,
		DecompressSlots: c.redriveSlots,
	}
}

// runRedriveSync runs a redrive within an HTTP request. It stops when one fifth of the page timeout
// remains.
func (c *Console) runRedriveSync(ctx context.Context, client *userClient, o redrive.Request) (redrive.Result, error) {
	if err := client.permissions.requireRedrive(o.Group); err != nil {
		return redrive.Result{}, err
	}

	release, err := reqmem.Reserve(ctx, clientReadBytes)
	if err != nil {
		return redrive.Result{}, err
	}
	defer release()

	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(-c.options.PageTimeout/5))
	defer cancel()

	producer, err := client.newProducer()
	if err != nil {
		return redrive.Result{}, err
	}
	defer producer.Close()
	producer.budget.Store(client.responses)

	out, err := c.newRedriveClient(producer.Client).Run(ctx, o, nil)
	if errors.Is(err, redrive.ErrAlreadyRunning) {
		return out, conflict(err.Error())
	}
	if len(out.Failures) > 0 {
		text := fmt.Sprintf("%s; %s redriven",
			describeBlockedRedrive(out.Failures[0]), pluralize(out.Written, "record"))
		return out, httpError{status: httpStatusOf(out.Failures[0].Err), text: text}
	}
	return out, cmp.Or(err, out.ProgressErr)
}

// describeBlockedRedrive explains which dead-letter record blocks its partition's redrive, and why.
func describeBlockedRedrive(s redrive.Failure) string {
	if errors.Is(s.Err, redrive.ErrUntrustedTopic) {
		s.Err = fmt.Errorf(
			"%w (if you trust the record, redrive it from its own page or with troupe group redrive --topic)", s.Err)
	}

	if s.To == "" {
		return fmt.Sprintf("dead-letter record %s-%d at %d blocks later records: %s",
			s.Topic, s.Partition, s.Offset, formatError(s.Err))
	}
	return fmt.Sprintf("redrive of dead-letter record %s-%d at %d was rejected by topic %q: %s",
		s.Topic, s.Partition, s.Offset, s.To, formatError(s.Err))
}

// redriveOne redrives a single dead-letter record and returns the path of the new record.
func (c *Console) redriveOne(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	if err := requireSameTopics(ctx, client, r, r.PathValue("topic")); err != nil {
		return "", err
	}
	p, err := c.readDeadLetter(ctx, r)
	if err != nil {
		return "", err
	}

	// The submit button names the topic, so the user has confirmed it.
	request := redrive.Request{
		Group:           p.Group,
		DeadLetterTopic: p.DeadLetterTopic,
		Spans:           []redrive.Span{p.span},
		TrustedTopics:   []string{p.Topic},
		Repeat:          r.PostFormValue("again") != "",
	}

	out, err := c.runRedriveSync(ctx, client, request)
	switch found, missing := out.Total(); {
	case err != nil:
		return "", err
	case found == 0:
		return "", conflict("the record was already redriven")
	case missing > 0:
		return "", notFound("cannot redrive: the source record no longer exists")
	}

	written := &kgo.Record{Topic: out.Last.Topic, Partition: out.Last.Partition, Offset: out.Last.Offset}
	return c.producedRecordURL(r, written), nil
}

// redriveJobView is the template data for the bulk redrive form and the progress of the user's
// latest job.
type redriveJobView struct {
	deadLettersView
	Rate                  string
	Job                   *redrive.Job
	Found, MissingSources int64    // counts of dead-letter records
	Running, Canceled     bool     // job state
	Errors                []string // job failures, formatted for display
}

// Default and limits for job parameters. Rates are in records per second.
const defaultRedriveRate, maxRedriveRate, maxSearchBytes = 100, 100_000, 1000

func parseRedriveJobForm(ctx context.Context, client *userClient, r *http.Request) (p *redriveJobView, err error) {
	p = &redriveJobView{Rate: cmp.Or(r.FormValue("rate"), strconv.Itoa(defaultRedriveRate))}
	// Clone the strings so that a job does not retain the whole form body.
	p.Name = strings.Clone(r.FormValue("name"))
	p.Find = strings.Clone(r.FormValue("find"))
	p.IncludeRedriven = r.FormValue("old") != ""

	p.DeadLetterTopic, err = lookupDeadLetterTopic(ctx, client, p.Name)
	if err == nil && p.DeadLetterTopic == "" {
		err = notFound("group has no dead-letter topic")
	}
	return p, err
}

func (c *Console) redriveJobPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	view, err := parseRedriveJobForm(ctx, client, r)
	page := &pageData{Title: "Bulk redrive", Section: "groups", Body: view}

	view.Job = c.redrives.Get(client.owner, view.Name)
	if view.Job == nil {
		return page, err
	}

	page.addWarning("cannot start another job", err) // the current job must remain visible and stoppable
	view.Running = view.Job.Ended.IsZero()
	if view.Running {
		page.RefreshSeconds = 1
	}

	view.Found, view.MissingSources = view.Job.Total()
	for _, s := range view.Job.Failures {
		view.Errors = append(view.Errors, describeBlockedRedrive(s))
	}
	page.addWarning("some redriven records remain listed as pending", view.Job.ProgressErr)
	view.Canceled = view.Job.Err == context.Canceled
	if view.Job.Err != nil && !view.Canceled {
		view.Errors = append(view.Errors, formatError(view.Job.Err))
	}
	return page, nil
}

// startOrStopRedriveJob handles the bulk redrive form. It starts a dry run or a redrive, or stops
// the user's job.
func (c *Console) startOrStopRedriveJob(ctx context.Context, r *http.Request) (string, error) {
	user, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	to := url.Values{}
	for _, name := range []string{"name", "find", "old", "rate"} {
		to.Set(name, r.FormValue(name))
	}
	location := Path + "group/redrive?" + to.Encode()

	if r.PostFormValue("do") == "stop" {
		c.redrives.Stop(user.owner, r.FormValue("name"))
		return location, nil
	}

	p, err := parseRedriveJobForm(ctx, user, r)
	if err != nil {
		return "", err
	}
	request, err := p.buildRequest(ctx, user, r)
	if err != nil {
		return "", err
	}

	client, err := user.newProducer()
	if err != nil {
		return "", err
	}
	if err := c.redrives.Start(user.owner, c.newRedriveClient(client.Client), request); err != nil {
		client.Close()
		return "", conflict(err.Error())
	}
	return location, nil
}

// buildRequest returns a redrive request that ends at the current end offsets, so that records
// dead-lettered again during the job are not included.
func (v *redriveJobView) buildRequest(
	ctx context.Context, client *userClient, r *http.Request,
) (o redrive.Request, err error) {
	o = redrive.Request{
		Group:           v.Name,
		DeadLetterTopic: v.DeadLetterTopic,
		Matches:         textFilter(v.Find),
		SearchText:      v.Find,
		Repeat:          v.IncludeRedriven,
		DryRun:          r.PostFormValue("do") != "write",
	}

	o.Rate, _ = strconv.Atoi(v.Rate)
	if o.Rate < 1 || o.Rate > maxRedriveRate || len(v.Find) > maxSearchBytes {
		return o, badInput(
			fmt.Sprintf("rate must be between 1 and %d records per second, and the search text at most %d bytes",
				maxRedriveRate, maxSearchBytes))
	}

	if !o.DryRun {
		if err := client.permissions.requireRedrive(v.Name); err != nil {
			return o, err
		}
	}

	d, err := describeCurrentTopic(ctx, client, withRecordPath(r, v.DeadLetterTopic, 0, 0))
	if err != nil {
		return o, err
	}

	cursors, err := v.openCursors(ctx, client, d)
	for _, c := range cursors {
		o.Spans = append(o.Spans, redrive.Span{Partition: c.Partition, From: c.next, Upto: c.End})
		err = cmp.Or(err, c.err)
	}
	return o, err
}

// textFilter returns the record list's search predicate for text, or nil if text is empty.
func textFilter(text string) func(*kgo.Record) bool {
	found := (&messageQuery{Find: text}).recordFilter()
	if found == nil {
		return nil
	}
	return func(deadLetter *kgo.Record) bool { return found(adminclient.BatchRecord(deadLetter)) }
}
