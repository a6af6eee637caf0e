// Command dashboards writes the Grafana dashboards to the directory in its argument. Run it with
// ./task observe:dashboards.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: dashboards DIRECTORY")
	}
	for _, b := range boards {
		if err := b.write(os.Args[1]); err != nil {
			log.Fatalf("write dashboard %s: %v", b.name, err)
		}
	}
}

// board defines a dashboard.
type board struct {
	name, title, description string
	filter                   filter  // optional
	stats, graphs            []panel // one row of current values, then time series
}

// filter is a dashboard variable that lists the values of a metric's label.
type filter struct{ name, metric, label string }

type panel struct {
	title, unit, description string
	queries                  []query
	thresholds               []dashboard.Threshold
}

// query is a PromQL expression without the cluster matcher, which selectCluster adds.
type query struct{ legend, expr string }

func newPanel(title, unit, description string, queries ...query) panel {
	return panel{title: title, unit: unit, description: description, queries: queries}
}

// threshold colors values at or above limit. Add thresholds in ascending order.
func (p panel) threshold(color string, limit float64) panel {
	p.thresholds = append(p.thresholds, dashboard.Threshold{Color: color, Value: &limit})
	return p
}

var datasource = common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}

func (b board) write(dir string) error {
	// Unlike the v2 schema, the classic schema works in all supported Grafana versions.
	d := dashboard.NewDashboardBuilder("Troupe · "+b.title).Uid("troupe-"+b.name).Description(b.description).
		Tags([]string{"troupe"}).Time("now-1h", "now").Refresh("30s").Tooltip(dashboard.DashboardCursorSyncCrosshair).
		Link(dashboard.NewDashboardLinkBuilder("Dashboards").Type(dashboard.DashboardLinkTypeDashboards).
			Tags([]string{"troupe"}).AsDropdown(true).IncludeVars(true).KeepTime(true)).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Type("prometheus")).
		WithVariable(filter{"cluster", "troupe_build_info", "cluster_id"}.variable())
	if f := b.filter; f.name != "" {
		f.metric = selectCluster(f.metric)
		// The pattern .* also matches aggregated series, which lack the label.
		d.WithVariable(f.variable().Multi(true).IncludeAll(true).AllValue(".*"))
	}
	for i, p := range b.stats {
		d.WithPanel(p.stat().Id(uint32(1 + i)).Span(uint32(24 / len(b.stats))).Height(4))
	}
	for i, p := range b.graphs {
		d.WithPanel(p.graph().Id(uint32(1 + len(b.stats) + i)).Span(12).Height(8))
	}
	model, err := d.Build()
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(model, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, b.name+".json"), append(text, '\n'), 0o644)
}

func (f filter) variable() *dashboard.QueryVariableBuilder {
	return dashboard.NewQueryVariableBuilder(f.name).Datasource(datasource).
		Query(dashboard.StringOrMap{String: new(fmt.Sprintf("label_values(%s, %s)", f.metric, f.label))}).
		Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc)
}

// stat uses an instant query, so that a stopped cluster shows "No data" instead of its last value.
// Grafana displays missing data in the base color, so the base color is neutral.
func (p panel) stat() *stat.PanelBuilder {
	steps := []dashboard.Threshold{{Color: "text"}}
	if len(p.thresholds) > 0 {
		steps = append(steps, dashboard.Threshold{Color: "green", Value: new(0.0)})
	}
	return stat.NewPanelBuilder().Title(p.title).Description(p.description).Unit(p.unit).Datasource(datasource).
		Targets(p.targets((*prometheus.DataqueryBuilder).Instant)).NoValue("No data").
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"last"})).
		GraphMode(common.BigValueGraphModeNone).Orientation(common.VizOrientationAuto).
		Thresholds(p.thresholdsAbove(steps...))
}

func (p panel) graph() *timeseries.PanelBuilder {
	g := timeseries.NewPanelBuilder().Title(p.title).Description(p.description).Unit(p.unit).Datasource(datasource).
		Targets(p.targets((*prometheus.DataqueryBuilder).Range)).Min(0).
		Legend(common.NewVizLegendOptionsBuilder().ShowLegend(true).DisplayMode(common.LegendDisplayModeList).
			Placement(common.LegendPlacementBottom)).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).
			Sort(common.SortOrderDescending))
	if len(p.thresholds) > 0 {
		g.Thresholds(p.thresholdsAbove(dashboard.Threshold{Color: "green"})).
			ThresholdsStyle(common.NewGraphThresholdsStyleConfigBuilder().Mode(common.GraphThresholdsStyleModeDashed))
	}
	return g
}

func (p panel) thresholdsAbove(base ...dashboard.Threshold) *dashboard.ThresholdsConfigBuilder {
	return dashboard.NewThresholdsConfigBuilder().Mode(dashboard.ThresholdsModeAbsolute).
		Steps(append(base, p.thresholds...))
}

func (p panel) targets(
	setType func(*prometheus.DataqueryBuilder) *prometheus.DataqueryBuilder,
) (all []cog.Builder[variants.Dataquery]) {
	for i, q := range p.queries {
		all = append(all, setType(prometheus.NewDataqueryBuilder()).RefId(string(rune('A'+i))).
			Expr(selectCluster(q.expr)).LegendFormat(q.legend))
	}
	return all
}

var selectorStart = regexp.MustCompile(`\btroupe_\w+\{?`)

// selectCluster restricts every selector in expr to the selected cluster.
func selectCluster(expr string) string {
	return selectorStart.ReplaceAllStringFunc(expr, func(s string) string {
		if strings.HasSuffix(s, "{") {
			return s + `cluster_id="$cluster", `
		}
		return s + `{cluster_id="$cluster"}`
	})
}

// aggregate applies an aggregation operator by the comma-separated labels, which form the legend.
func aggregate(operator, labels, expr string) query {
	if labels == "" {
		return query{expr: fmt.Sprintf("%s(%s)", operator, expr)}
	}
	legend := "{{" + strings.ReplaceAll(labels, ", ", "}} {{") + "}}"
	return query{legend, fmt.Sprintf("%s by (%s) (%s)", operator, labels, expr)}
}

func sumBy(labels, expr string) query { return aggregate("sum", labels, expr) }
func maxBy(labels, expr string) query { return aggregate("max", labels, expr) }
func rateBy(labels, counter string) query {
	return sumBy(labels, "rate("+counter+"[$__rate_interval])")
}

func quantileBy(labels string, percentile int, buckets string) query {
	rates := rateBy(strings.TrimSuffix("le, "+labels, ", "), buckets)
	expr := fmt.Sprintf("histogram_quantile(%g, %s)", float64(percentile)/100, rates.expr)
	return query{sumBy(labels, "").legend, expr}.named(fmt.Sprint("p", percentile))
}

// meanBy returns the mean of a histogram, given the selector of its _sum series.
func meanBy(labels, sum string) query {
	return rateBy(labels, sum).with("/", rateBy(labels, strings.Replace(sum, "_sum", "_count", 1)))
}

// with applies a binary operator.
func (q query) with(operator string, other query) query {
	return query{q.legend, q.expr + " " + operator + " " + other.expr}
}

// named appends name to the legend.
func (q query) named(name string) query {
	return query{strings.TrimSpace(q.legend + " " + name), q.expr}
}
