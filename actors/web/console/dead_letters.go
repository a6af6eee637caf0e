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

	"github.com/troupe-mq/troupe/actors/client/redrive"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// deadLettersView is the template data for one page of a share group's dead-letter records. It also
// serves as the preview of a redrive.
type deadLettersView struct {
	Name            string // group ID
	DeadLetterTopic string // empty if not configured
	Find            string
	IncludeRedriven bool // also list records that were already redriven
	Cursor          string
	Rows            []deadLetterRow
	NextCursor      string // start of the next page; see encodeCursor
	HasMore         bool   // the next page may have records
	Incomplete      bool   // not all partitions could be read

	Written, Missing, Remaining int // result of the preceding redrive
}

// deadLetterRow is a selectable dead-letter record.
type deadLetterRow struct {
	*message
	Source deadletter.Origin
	Reason string
}

// canCommitProgress reports whether the page is unfiltered and starts at the committed redrive
// offsets. Only then can a redrive advance those offsets without skipping records.
func (v *deadLettersView) canCommitProgress() bool {
	return v.Find == "" && !v.IncludeRedriven && v.Cursor == ""
}

// maxDeadLettersShown is the page size.
const maxDeadLettersShown = 100

func (c *Console) deadLettersPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	view := &deadLettersView{
		Name:            r.FormValue("name"),
		Find:            r.FormValue("find"),
		IncludeRedriven: r.FormValue("old") != "",
		Cursor:          r.FormValue("on"),
	}
	view.Written, _ = strconv.Atoi(r.FormValue("written"))
	view.Missing, _ = strconv.Atoi(r.FormValue("missing"))
	view.Remaining, _ = strconv.Atoi(r.FormValue("remaining"))
	page := &pageData{Title: "Dead-letter records", Section: "groups", Body: view}

	view.DeadLetterTopic, err = lookupDeadLetterTopic(ctx, client, view.Name)
	if err != nil || view.DeadLetterTopic == "" {
		return page, err
	}

	d, err := describePathTopic(ctx, client, withRecordPath(r, view.DeadLetterTopic, 0, 0))
	if err == nil {
		err = loadDeadLetters(ctx, client, d, page, view)
	}
	if httpStatusOf(err) == http.StatusNotFound {
		err = nil // the topic is created on the first write
	}
	return page, err
}

// lookupDeadLetterTopic returns the group's configured dead-letter topic, or "" if it has none.
func lookupDeadLetterTopic(ctx context.Context, client *userClient, group string) (string, error) {
	resource := kmsg.NewDescribeConfigsRequestResource()
	resource.ResourceType = kmsg.ConfigResourceTypeGroupConfig
	resource.ResourceName = group
	resource.ConfigNames = []string{configdef.DeadLetterTopic}
	r := kmsg.NewPtrDescribeConfigsRequest()
	r.Resources = append(r.Resources, resource)

	resp, err := r.RequestWith(ctx, client.Raw)
	if err != nil {
		return "", err
	}

	for _, resource := range resp.Resources {
		for _, s := range resource.Configs {
			if s.Value != nil && s.Name == configdef.DeadLetterTopic {
				return *s.Value, nil
			}
		}
		err = kerr.ErrorForCode(resource.ErrorCode)
	}
	return "", err
}

// openCursors returns a cursor per partition at the first record to list. If progressErr is not
// nil, the redrive offsets were unavailable and the cursors may include redriven records.
func (v *deadLettersView) openCursors(
	ctx context.Context, client *userClient, d kadm.TopicDetail,
) (all []*cursor, progressErr, err error) {
	from := &messagesView{messageQuery: messageQuery{From: "start", query: url.Values{"on": {v.Cursor}}}}
	all, err = from.openCursors(ctx, client, d)
	if err != nil || v.Cursor != "" || v.IncludeRedriven {
		return all, nil, err
	}

	written, progressErr := client.FetchOffsets(ctx, deadletter.RedriveGroupID(v.Name))
	for _, c := range all {
		if o, ok := written.Lookup(d.Topic, c.Partition); ok {
			c.next = min(max(c.next, o.At), c.End)
		}
	}
	return all, progressErr, nil
}

// loadDeadLetters reads one page of dead-letter records, oldest first.
func loadDeadLetters(
	ctx context.Context, client *userClient, d kadm.TopicDetail, v *pageData, p *deadLettersView,
) error {
	cursors, progressErr, err := p.openCursors(ctx, client, d)
	if err != nil {
		return err
	}
	v.addWarning("cannot determine which records were already redriven", progressErr)

	reader := newRecordReader(client, d)
	reader.display = displayOptions{maxKeyBytes: 512, maxValueBytes: 512}
	reader.matches = p.matchesRecord
	messages, err := reader.readMerged(ctx, cursors, maxDeadLettersShown)
	if err != nil {
		return err
	}

	for _, m := range messages {
		if origin, ok := deadletter.ParseOrigin(headerOnlyRecord(m)); ok {
			p.Rows = append(p.Rows, deadLetterRow{
				message: m,
				Source:  origin,
				Reason:  m.headerValue(deadletter.HeaderMessage),
			})
		}
	}

	p.Incomplete = v.warnUnreadPartitions(cursors) > 0
	pageEnds := map[int32]int64{}
	for _, c := range cursors {
		if errors.Is(c.err, errLeaderUnavailable) {
			continue // its resume offset is unknown
		}
		pageEnds[c.Partition] = c.resumeOffset(false)
		p.HasMore = p.HasMore || len(c.buffered) > 0 || c.remainingOffsets(false) > 0
	}
	p.NextCursor = encodeCursor(pageEnds)
	return nil
}

// matchesRecord reports whether r is a dead-letter record of this group that matches the search.
func (v *deadLettersView) matchesRecord(r batch.Record) bool {
	sameGroup := slices.ContainsFunc(r.Headers, func(h batch.Header) bool {
		return h.Key == deadletter.HeaderGroup && string(h.Value) == v.Name
	})
	found := (&messageQuery{Find: v.Find}).recordFilter()
	return sameGroup && (found == nil || found(r))
}

// headerOnlyRecord converts m to a record that suffices for parsing its dead-letter headers.
func headerOnlyRecord(m *message) *kgo.Record {
	r := &kgo.Record{}
	if m.Key.Format != "null" || m.Value.Format != "null" {
		r.Value = []byte{} // non-nil indicates a copy of the source record
	}
	for _, h := range m.Headers {
		r.Headers = append(r.Headers, kgo.RecordHeader{Key: h.Key, Value: []byte(h.Value.Text)})
	}
	return r
}

func (m *message) headerValue(name string) string {
	for _, h := range m.Headers {
		if h.Key == name {
			return h.Value.Text
		}
	}
	return ""
}

// redriveSelected redrives the dead-letter records selected in the form and returns the redirect
// location.
func (c *Console) redriveSelected(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}

	view := &deadLettersView{
		Name:            r.PostFormValue("name"),
		Find:            r.PostFormValue("find"),
		IncludeRedriven: r.PostFormValue("old") != "",
		Cursor:          r.PostFormValue("on"),
	}
	view.DeadLetterTopic, err = lookupDeadLetterTopic(ctx, client, view.Name)
	if err != nil {
		return "", err
	}

	rows := r.PostForm["row"]
	if view.DeadLetterTopic == "" || len(rows) == 0 || len(rows) > maxDeadLettersShown {
		return "", badInput(fmt.Sprintf("select between 1 and %d records to redrive; got %d",
			maxDeadLettersShown, len(rows)))
	}

	pageEnds := decodeCursor(r.PostFormValue("upto"))
	selected := parseSelectedRows(rows)
	request := redrive.Request{Group: view.Name, DeadLetterTopic: view.DeadLetterTopic, Spans: selected}

	// Committing the progress of a partial selection would skip the unselected records.
	allSelected := r.PostFormValue("listed") == strconv.Itoa(len(rows))
	request.CommitProgress = view.canCommitProgress() && allSelected
	if request.CommitProgress {
		request.Spans = addPageEnds(selected, pageEnds)
	}

	out, redriveErr := c.runRedriveSync(ctx, client, request)
	remaining := rewindToUnprocessed(selected, out.Next, pageEnds)
	if redriveErr == context.DeadlineExceeded && remaining > 0 {
		redriveErr = nil // the page reports the remaining count
	}

	_, missing := out.Total()
	to := url.Values{
		"name":      {view.Name},
		"written":   {fmt.Sprint(out.Written)},
		"missing":   {fmt.Sprint(missing)},
		"remaining": {fmt.Sprint(remaining)},
	}
	if !request.CommitProgress || redriveErr != nil {
		// Without committed progress, only the cursor prevents redriven records from being selected
		// again. Set it for both the redirect and the redisplayed form.
		r.Form.Set("on", encodeCursor(pageEnds))
		to.Set("on", encodeCursor(pageEnds))
		to.Set("find", view.Find)
		if view.IncludeRedriven {
			to.Set("old", "1")
		}
	}
	return Path + "group/letters?" + to.Encode(), redriveErr
}

// parseSelectedRows converts form rows to sorted, distinct single-record ranges.
func parseSelectedRows(rows []string) (all []redrive.Span) {
	for _, row := range rows {
		one, _, _ := strings.Cut(row, "_")
		for partition, offset := range decodeCursor(one) {
			all = append(all, redrive.Span{Partition: partition, From: offset, Upto: offset + 1})
		}
	}

	slices.SortFunc(all, func(a, b redrive.Span) int {
		return cmp.Or(cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.From, b.From))
	})
	return slices.Compact(all)
}

// addPageEnds adds an empty range at the page's end in each partition, so that committed progress
// also passes the records of other groups.
func addPageEnds(selected []redrive.Span, pageEnds map[int32]int64) []redrive.Span {
	all := slices.Clone(selected)
	for _, partition := range slices.Sorted(maps.Keys(pageEnds)) {
		all = append(all, redrive.Span{Partition: partition, From: pageEnds[partition], Upto: pageEnds[partition]})
	}
	slices.SortStableFunc(all, func(a, b redrive.Span) int { return cmp.Compare(a.Partition, b.Partition) })
	return all
}

// rewindToUnprocessed moves pageEnds back to the first unprocessed selected record of each
// partition. It returns the number of unprocessed records.
func rewindToUnprocessed(selected []redrive.Span, next, pageEnds map[int32]int64) (remaining int) {
	for _, s := range selected {
		if s.From < next[s.Partition] {
			continue
		}
		remaining++
		if end, ok := pageEnds[s.Partition]; ok {
			pageEnds[s.Partition] = min(end, s.From)
		}
	}
	return remaining
}

// encodeCursor encodes per-partition offsets for a URL. decodeCursor is its inverse.
func encodeCursor(pageEnds map[int32]int64) string {
	var all []string
	for _, partition := range slices.Sorted(maps.Keys(pageEnds)) {
		all = append(all, fmt.Sprintf("%d-%d", partition, pageEnds[partition]))
	}
	return strings.Join(all, "_")
}
