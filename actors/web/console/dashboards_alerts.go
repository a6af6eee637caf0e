package console

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/common/model"

	"github.com/troupe-mq/troupe/actors/web/internal/promapi"
	"github.com/troupe-mq/troupe/protocol"
)

// alertsView is the template data for the cluster's active alerts.
type alertsView struct {
	FiringRows, PendingRows []alertRow // by severity
	Firing, Pending         int
	Omitted                 int  // alerts beyond maxAlertsShown
	HasRules                bool // Prometheus has loaded Troupe's rules
	Error                   string
}

type alertRow struct {
	Name, Severity, Summary, Runbook string
	Labels                           []string
	Pending                          bool
	Since                            time.Time
}

const maxAlertsShown = 20

// alertLabels lists the labels to display. Other labels of a custom rule cannot be authorized.
var alertLabels = []model.LabelName{"kind", "node", "node_id", "peer", "group", "topic", "mirror", "api", "pool"}

// severityOrder lists the alert severities in ascending order.
var severityOrder = []string{"info", "warning", "critical"}

// loadAlerts returns the alerts of this cluster, and Troupe's alerts that apply to all clusters.
func (l *dashboardLoader) loadAlerts(ctx context.Context) (v alertsView) {
	rules, err := l.client.AlertingRules(ctx)
	if err != nil {
		return alertsView{Error: err.Error()}
	}

	var rows []alertRow
	for _, rule := range rules {
		isShipped := strings.HasPrefix(rule.Name, "Troupe")
		v.HasRules = v.HasRules || isShipped
		for _, a := range rule.Alerts {
			applies := isShipped
			if id, ok := a.Labels["cluster_id"]; ok {
				applies = string(id) == l.variables.ClusterID
			}
			if applies && l.access.allowsSeries(a.Labels) {
				row := l.newAlertRow(rule.Name, a)
				rows = append(rows, row)
				v.Pending += boolToInt(row.Pending)
			}
		}
	}

	slices.SortFunc(rows, func(a, b alertRow) int {
		return cmp.Or(boolToInt(a.Pending)-boolToInt(b.Pending),
			slices.Index(severityOrder, b.Severity)-slices.Index(severityOrder, a.Severity),
			cmp.Compare(a.Name, b.Name), slices.Compare(a.Labels, b.Labels))
	})
	v.Firing = len(rows) - v.Pending

	shown := min(len(rows), maxAlertsShown)
	v.Omitted = len(rows) - shown
	v.FiringRows = rows[:min(shown, v.Firing)]
	v.PendingRows = rows[len(v.FiringRows):shown]
	return v
}

func (l *dashboardLoader) newAlertRow(name string, a promapi.Alert) alertRow {
	row := alertRow{Name: name, Severity: string(a.Labels["severity"]), Pending: a.State != "firing", Since: a.ActiveAt}
	for _, label := range alertLabels {
		value := string(a.Labels[label])
		repeatsNode := label == "node_id" && a.Labels["node_id"] == a.Labels["node"]
		if value != "" && !repeatsNode {
			row.Labels = append(row.Labels, string(label)+": "+protocol.SanitizeLabel(value))
		}
	}

	if l.access.unrestricted { // annotations are templates that can contain any name
		row.Summary = fmt.Sprintf("%.500s", a.Annotations["summary"])
		row.Runbook = a.Annotations["runbook_url"]
	}
	return row
}
