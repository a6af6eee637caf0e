package console

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/troupe-mq/troupe/actors/monitoring/history"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/protocol"
)

// historyView is the template data for the charts and the event timeline.
type historyView struct {
	Charts []chart
	Events []*eventRow // newest first
	Notes  []string    // describe missing data
}

// eventsView is the template data for one page of the timeline.
type eventsView struct {
	historyView
	Find         string
	ProblemsOnly bool
	pager
}

// Number of events that the overview requests from each node, and the number that it displays.
const overviewEventsFetched, overviewEventsShown = 100, 5

// overviewEvents selects the newest rows. A rebalancing starts moves for a long time, so only its
// latest row is included. It modifies rows.
func overviewEvents(rows []*eventRow) []*eventRow {
	isMove := func(e *eventRow) bool { return e.Kind == partitionMoving }
	if i := slices.IndexFunc(rows, isMove); i >= 0 {
		rows = append(rows[:i+1], slices.DeleteFunc(rows[i+1:], isMove)...)
	}
	return rows[:min(len(rows), overviewEventsShown)]
}

// loadHistory returns the history that the caller may view. The request must already have passed
// authorizeClusterPage.
func (c *Console) loadHistory(ctx context.Context, r *http.Request, q history.Query) (v historyView, err error) {
	caller, err := c.authenticate(r)
	if err != nil {
		return v, err
	}
	allows := func(o authz.Operation, r authz.Resource) bool { return c.options.Gate.Allows(caller, o, r) }

	reports, missing := c.options.Node.History(ctx, q)
	if q.Samples {
		now := time.Now()
		c.histories.update(reports, missing, now)
		access := newMetricAccess(allows)
		isVisible := func(group string) bool { return access.allowsName(authz.Group, group) }
		v.Charts = clusterCharts(c.histories.all(), now, isVisible)
	}
	for _, id := range missing {
		v.Notes = append(v.Notes, fmt.Sprintf("Node %d does not report its history.", id))
	}

	var records []eventRecord
	for _, report := range reports {
		for _, e := range report.Events {
			if attrs, visible := visibleAttrs(e, allows); visible {
				e.Attrs = attrs
				records = append(records, eventRecord{Event: e, Node: report.Node})
			}
		}
	}
	v.Events = buildTimeline(records)
	return v, nil
}

// resourceAttrs lists the event attributes that contain a resource name.
var resourceAttrs = map[string]authz.Kind{
	"topic": authz.Topic, "topics": authz.Topic, "group": authz.Group, "transactional_id": authz.TransactionalID,
}

// visibleAttrs returns the attributes that a user may view, or false if the event concerns a
// resource that the user may not describe. Free text can contain any name or setting, so it
// requires Alter on the cluster, which already allows a user to obtain every permission.
func visibleAttrs(e history.Event, allows func(authz.Operation, authz.Resource) bool) (attrs []history.Attr, ok bool) {
	if allows(authz.Alter, authz.ClusterResource) {
		return e.Attrs, true
	}

	for _, a := range e.Attrs {
		kind, isResource := resourceAttrs[a.Key]
		switch {
		case !isResource:
			if a.Numeric || a.Key == "principal" {
				attrs = append(attrs, a)
			}
		case kind == authz.Topic && strings.ContainsAny(a.Value, ", "): // formatted text cannot be authorized
		// The name is omitted, but the event remains visible.
		case isExactName(a) && allows(authz.Describe, authz.Resource{Kind: kind, Name: a.Value}):
			attrs = append(attrs, a)
		case a.Key != "topics":
			return nil, false
		}
	}
	return attrs, true
}

// isExactName reports whether neither protocol.SanitizeLabel, the history store nor JSON encoding
// can have changed a name. A changed name cannot be authorized, because it could miss a deny ACL or
// match another resource's allow ACL. Truncation at a character boundary can end before the limit.
func isExactName(a history.Attr) bool {
	return !a.Truncated && len(a.Value)+utf8.UTFMax <= protocol.MaxLabelBytes &&
		!strings.ContainsRune(a.Value, utf8.RuneError)
}

// formatAttrs returns one "name: value" string per non-empty attribute, with list elements joined.
func formatAttrs(attrs []history.Attr) (details []string) {
	attrs = slices.DeleteFunc(slices.Clone(attrs), func(a history.Attr) bool { return a.Value == "" && !a.Truncated })
	for i, a := range attrs {
		if a.Key == "partitions" {
			a.Value = strings.ReplaceAll(a.Value, ",", ", ") // allows line breaks between names
		}
		if a.Truncated {
			a.Value += "…"
		}

		if i > 0 && attrs[i-1].Key == a.Key {
			details[len(details)-1] += ", " + a.Value
		} else {
			details = append(details, a.Key+": "+a.Value)
		}
	}
	return details
}

func (c *Console) eventsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	if err := c.authorizeClusterPage(r); err != nil {
		return nil, err
	}

	h, err := c.loadHistory(ctx, r, history.Query{Events: history.MaxEvents})
	if err != nil {
		return nil, err
	}

	p := &eventsView{historyView: h, Find: formText(r, "find"), ProblemsOnly: r.FormValue("problems") != ""}
	p.pager, p.Events = paginate(r, slices.DeleteFunc(h.Events, func(e *eventRow) bool {
		isTooMinor := p.ProblemsOnly && e.Level == slog.LevelInfo.String()
		return isTooMinor || !e.contains(p.Find)
	}))
	return &pageData{Title: "Events", Body: p, RefreshSeconds: 10}, nil
}
