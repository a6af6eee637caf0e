package console

import (
	"context"
	"encoding/hex"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/troupe-mq/troupe/actors/monitoring/tracebuffer"
	"github.com/troupe-mq/troupe/actors/monitoring/tracing"
	"github.com/troupe-mq/troupe/actors/security/authz"
)

// tracesView is the template data for the list of traced writes.
type tracesView struct {
	Topic   string // substring filter
	Slowest bool
	Writes  []requestRow
}

// traceView is the template data for one trace.
type traceView struct {
	ID         string
	Via        string // the requested trace, if it shares a batch with this trace
	Waterfalls []waterfall
	Linked     []requestRow // requests that link to the trace
}

// requestRow is a request span in a list.
type requestRow struct {
	tracebuffer.Span
	At    time.Time
	Slow  bool
	Width string // duration relative to the slowest request in the list
}

func newRequestRows(spans []tracebuffer.Span) (rows []requestRow) {
	var slowest time.Duration
	for _, s := range spans {
		slowest = max(slowest, s.Duration)
	}

	for _, s := range spans {
		rows = append(rows, requestRow{
			Span: s, At: time.Unix(0, s.Begin), Slow: s.Duration >= tracebuffer.SlowThreshold,
			Width: svgPercent(s.Duration, slowest),
		})
	}
	return rows
}

// authorizeTraces returns a function that reports whether the caller may view a topic's spans. That
// requires Read, because trace IDs come from record headers.
func (c *Console) authorizeTraces(r *http.Request) (allows func(topic string) bool, err error) {
	caller, err := c.authenticate(r)
	if err != nil {
		return nil, err
	}

	if caller.Principal == authz.Anonymous && !caller.IsAdmin && len(c.options.Brokers) == 0 {
		return nil, errLoginRequired
	}
	if err := c.checkHostACLs(caller, r); err != nil {
		return nil, err
	}

	return func(topic string) bool {
		return c.options.Gate.Allows(caller, authz.Read, authz.Resource{Kind: authz.Topic, Name: topic})
	}, nil
}

func (c *Console) tracesPage(ctx context.Context, r *http.Request) (*pageData, error) {
	allows, err := c.authorizeTraces(r)
	if err != nil {
		return nil, err
	}
	if err := reserveForPage(ctx, reportBytes); err != nil {
		return nil, err
	}

	p := &tracesView{Topic: formText(r, "topic"), Slowest: r.FormValue("order") == "slowest"}
	report := c.options.Node.Traces(ctx, tracebuffer.Query{Slowest: p.Slowest}, func(topic string) bool {
		return strings.Contains(strings.ToLower(topic), strings.ToLower(p.Topic)) && allows(topic)
	})
	p.Writes = newRequestRows(report.Requests)
	return &pageData{Title: "Traces", Body: p, Warnings: traceWarnings(report), RefreshSeconds: 10}, nil
}

// maxWaterfalls limits the requests that a trace page shows.
const maxWaterfalls = 10

func (c *Console) tracePage(ctx context.Context, r *http.Request) (*pageData, error) {
	allows, err := c.authorizeTraces(r)
	if err != nil {
		return nil, err
	}

	id := parseTraceID(r.PathValue("id"))
	if id == (tracing.TraceID{}) {
		return nil, badInput("invalid trace ID: use 32 hexadecimal digits that are not all zero")
	}
	if err := reserveForPage(ctx, reportBytes); err != nil {
		return nil, err
	}

	view := &traceView{ID: id.String()}
	report := c.options.Node.Traces(ctx, tracebuffer.Query{Trace: id}, allows)

	// A batch's spans belong to only one of its records' traces. If that is another trace, show it
	// instead.
	if len(report.Spans) == 0 && len(report.Requests) == 1 && report.Requests[0].Name == "produce" {
		view.Via = view.ID
		view.ID = report.Requests[0].Trace
		report = c.options.Node.Traces(ctx, tracebuffer.Query{Trace: parseTraceID(view.ID)}, allows)
	}

	if len(report.Spans)+len(report.Requests) == 0 {
		return nil, notFound("Trace " + id.String() + " was not found. It was not sampled, newer traces have " +
			"replaced it, or you lack the Read permission on its topic. " + strings.Join(traceWarnings(report), " "))
	}

	view.Waterfalls = buildWaterfalls(report)
	view.Linked = newRequestRows(report.Requests)
	if excess := len(view.Waterfalls) - maxWaterfalls; excess > 0 {
		view.Waterfalls = view.Waterfalls[excess:]
		report.Truncated = true
	}
	return &pageData{Title: "Trace " + view.ID, Section: "traces", Body: view, Warnings: traceWarnings(report)}, nil
}

// parseTraceID returns zero if text is not a trace ID.
func parseTraceID(text string) (id tracing.TraceID) {
	if b, err := hex.DecodeString(text); err == nil && len(b) == len(id) {
		return tracing.TraceID(b)
	}
	return id
}

// traceWarnings explains why a report is incomplete.
func traceWarnings(r tracebuffer.Report) (warnings []string) {
	for _, id := range r.Missing {
		warnings = append(warnings, fmt.Sprintf("Node %d did not respond, so its spans are missing.", id))
	}

	var disabled []int
	for _, id := range r.Disabled {
		disabled = append(disabled, int(id))
	}
	if len(disabled) > 0 {
		warnings = append(warnings,
			"Traces are not retained on "+formatNodes(disabled)+". Set trace.buffer.enabled=true to see them here.")
	}
	if r.Truncated {
		warnings = append(warnings, "This trace is too large. Only its newest requests are shown.")
	}
	return warnings
}

// findWriteTrace returns the ID of the retained trace that wrote m, or "". It also finds batches
// that a node sampled, whose records have no trace context. The user must be allowed to read m.
func (c *Console) findWriteTrace(ctx context.Context, m *messageView) string {
	if !c.options.RetainsTraces {
		return ""
	}

	q := tracebuffer.Query{Record: &tracebuffer.Position{Partition: m.Partition, Offset: m.Offset}}
	writes := c.options.Node.Traces(ctx, q, func(topic string) bool { return topic == m.Topic }).Requests
	if len(writes) == 0 {
		return ""
	}
	return writes[0].Trace
}
