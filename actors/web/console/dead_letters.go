package console

import (
	"context"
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
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/sharepartition/deadletter"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// deadLettersView is the template data for one page of a share group's dead-letter records. It also
// serves as the preview of a redrive.
type deadLettersView struct {
	Name            string // group ID
	DeadLetterTopic string // empty if not configured
	TopicID         string // of DeadLetterTopic
	Find            string
	IncludeRedriven bool // also list records that were already redriven
	Cursor          string
	Rows            []deadLetterRow
	NextCursor      string // start of the next page; see encodeCursor
	HasMore         bool   // the next page may have records
	Incomplete      bool   // not all partitions could be read

	// The result of the preceding redrive. Stale counts the selected records that were not pending.
	Written, Missing, Remaining, Stale int
}

// deadLetterRow is a selectable dead-letter record.
type deadLetterRow struct {
	*message
	Source deadletter.Origin
	Reason string

	IsRedriven bool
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
	view.Stale, _ = strconv.Atoi(r.FormValue("stale"))
	page := &pageData{Title: "Dead-letter records", Section: "groups", Body: view}

	view.DeadLetterTopic, err = lookupDeadLetterTopic(ctx, client, view.Name)
	if err != nil || view.DeadLetterTopic == "" {
		return page, err
	}

	if err := client.permissions.Topic(view.DeadLetterTopic).require(authz.Read); err != nil {
		return nil, err
	}

	d, err := describeCurrentTopic(ctx, client, withRecordPath(r, view.DeadLetterTopic, 0, 0))
	if err == nil {
		view.TopicID = d.ID.String()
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

// openCursors returns a cursor per partition at the start of the page.
func (v *deadLettersView) openCursors(ctx context.Context, client *userClient, d kadm.TopicDetail) ([]*cursor, error) {
	from := &messagesView{messageQuery: messageQuery{From: "start", query: url.Values{"on": {v.Cursor}}}}
	return from.openCursors(ctx, client, d)
}

// readRows fills the page from the cursors.
func (v *deadLettersView) readRows(
	ctx context.Context, reader *recordReader, cursors []*cursor, redriven redrive.Progress,
) error {
	// Redriven records are omitted after they are merged, so another read must replace them.
	for hasOmitted := true; hasOmitted; {
		for _, c := range cursors {
			c.next, c.buffered = c.resumeOffset(false), nil
			if !v.IncludeRedriven {
				c.next = max(c.next, min(redriven[c.Partition].NextMissing(c.next), c.End))
			}
		}

		messages, err := reader.readMerged(ctx, cursors, maxDeadLettersShown-len(v.Rows))
		if err != nil {
			return err
		}

		hasOmitted = false
		for _, m := range messages {
			origin, ok := deadletter.ParseOrigin(headerOnlyRecord(m))
			isRedriven := redriven[m.Partition].Contains(m.Offset)
			if isRedriven && !v.IncludeRedriven {
				hasOmitted = !reader.isBudgetExhausted()
			} else if ok {
				reason := m.headerValue(deadletter.HeaderMessage)
				v.Rows = append(v.Rows, deadLetterRow{message: m, Source: origin, Reason: reason, IsRedriven: isRedriven})
			}
		}
	}
	return nil
}

// loadDeadLetters reads one page of dead-letter records, oldest first.
func loadDeadLetters(
	ctx context.Context, client *userClient, d kadm.TopicDetail, v *pageData, p *deadLettersView,
) error {
	cursors, err := p.openCursors(ctx, client, d)
	if err != nil {
		return err
	}
	redriven, err := loadRedriveProgress(ctx, client, p.Name, d.Topic)
	v.addWarning("cannot determine which records were already redriven", err)

	reader := newRecordReader(client, d)
	reader.display = displayOptions{maxKeyBytes: 512, maxValueBytes: 512}
	reader.matches = p.recordFilter()
	if err := p.readRows(ctx, reader, cursors, redriven); err != nil {
		return err
	}

	p.Incomplete = v.warnUnreadPartitions(cursors) > 0
	p.setNextCursor(cursors)
	return nil
}

// setNextCursor sets v.NextCursor and v.HasMore. An unavailable partition retains its position, so
// that the next page tries it again.
func (v *deadLettersView) setNextCursor(cursors []*cursor) {
	pageEnds := map[int32]int64{}
	for _, c := range cursors {
		pageEnds[c.Partition] = max(c.resumeOffset(false), 0) // A redrive cannot start at notStarted.
		v.HasMore = v.HasMore || c.err != nil || len(c.buffered) > 0 || c.remainingOffsets(false) > 0
	}
	v.NextCursor = encodeCursor(pageEnds)
}

// recordFilter returns the predicate for this group's dead-letter records that match the search.
func (v *deadLettersView) recordFilter() func(batch.Record) bool {
	isOwnGroup := func(h batch.Header) bool { return h.Key == deadletter.HeaderGroup && string(h.Value) == v.Name }
	found := (&messageQuery{Find: v.Find}).recordFilter()
	return func(r batch.Record) bool {
		return slices.ContainsFunc(r.Headers, isOwnGroup) && (found == nil || found(r))
	}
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

	// Only the rows that the page showed as redriven may be repeated.
	again := r.PostForm["again"]
	rows := slices.Concat(r.PostForm["row"], again)
	if view.DeadLetterTopic == "" || len(rows) == 0 || len(rows) > maxDeadLettersShown {
		return "", badInput(fmt.Sprintf("select between 1 and %d records to redrive; got %d",
			maxDeadLettersShown, len(rows)))
	}

	if err := requireSameTopics(ctx, client, r, view.DeadLetterTopic); err != nil {
		return "", err
	}

	pageEnds := decodeCursor(r.PostFormValue("upto"))
	selected := parseSelectedRows(rows)
	request := redrive.Request{
		Group:           view.Name,
		DeadLetterTopic: view.DeadLetterTopic,
		Spans:           pageSpans(selected, decodeCursor(view.Cursor), pageEnds),
		Matches:         func(r *kgo.Record) bool { return selected[recordID{r.Partition, r.Offset}] },
		Again:           map[int32][]int64{},
	}
	for id := range parseSelectedRows(again) {
		request.Again[id.partition] = append(request.Again[id.partition], id.offset)
	}

	out, redriveErr := c.runRedriveSync(ctx, client, request)
	remaining := rewindToUnprocessed(selected, out.Next, pageEnds)
	if redriveErr == context.DeadlineExceeded {
		redriveErr = nil // the page reports the remaining count
	}

	_, missing := out.Total()
	to := url.Values{
		"name":      {view.Name},
		"written":   {fmt.Sprint(out.Written)},
		"missing":   {fmt.Sprint(missing)},
		"remaining": {fmt.Sprint(remaining)},
		"stale":     {fmt.Sprint(max(int64(len(selected)-remaining)-int64(out.Written)-missing, 0))},
	}
	if view.IncludeRedriven {
		// Such a list would offer the same records again, so it advances. The form that is displayed
		// after a failure reads the cursor from the request.
		view.Cursor = encodeCursor(pageEnds)
		r.Form.Set("on", view.Cursor)
		to.Set("old", "1")
	}
	to.Set("on", view.Cursor)
	to.Set("find", view.Find)
	return Path + "group/letters?" + to.Encode(), redriveErr
}

// recordID identifies a record within its topic.
type recordID struct {
	partition int32
	offset    int64
}

func parseSelectedRows(rows []string) map[recordID]bool {
	selected := map[recordID]bool{}
	for _, row := range rows {
		one, _, _ := strings.Cut(row, "_")
		for partition, offset := range decodeCursor(one) {
			selected[recordID{partition, offset}] = true
		}
	}
	return selected
}

// pageSpans returns the offsets that a page covers, starting with the partitions of the selected
// records. Reading the whole page lets the progress pass the records of other groups.
func pageSpans(selected map[recordID]bool, pageStarts, pageEnds map[int32]int64) []redrive.Span {
	hasSelection := map[int32]bool{}
	for id := range selected {
		hasSelection[id.partition] = true
	}

	var first, others []redrive.Span
	for _, partition := range slices.Sorted(maps.Keys(pageEnds)) {
		span := redrive.Span{Partition: partition, From: pageStarts[partition], Upto: pageEnds[partition]}
		if hasSelection[partition] {
			first = append(first, span)
		} else if span.From < span.Upto { // An unavailable partition has an empty span.
			others = append(others, span)
		}
	}
	return append(first, others...)
}

// rewindToUnprocessed moves pageEnds back to the first unprocessed selected record of each
// partition. It returns the number of unprocessed records.
func rewindToUnprocessed(selected map[recordID]bool, next, pageEnds map[int32]int64) (remaining int) {
	for id := range selected {
		if id.offset < next[id.partition] {
			continue
		}
		remaining++
		if end, ok := pageEnds[id.partition]; ok {
			pageEnds[id.partition] = min(end, id.offset)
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

// canListDeadLetters reports whether the user may view the dead-letter page of a share group.
func canListDeadLetters(ctx context.Context, client *userClient, group string) bool {
	if !client.permissions.Group(group).DescribeConfigs() {
		return false
	}

	topic, _ := lookupDeadLetterTopic(ctx, client, group) // The page reports a failure or a missing topic.
	return topic == "" || client.permissions.Topic(topic).Read()
}
