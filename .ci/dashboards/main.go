// Command dashboards writes the Grafana dashboards to the directory in its argument. Run it with
// ./task observe:dashboards.
package main

import (
	"encoding/json"
	"fmt"
	"log"
	"os"
	"path/filepath"

	"github.com/grafana/grafana-foundation-sdk/go/cog"
	"github.com/grafana/grafana-foundation-sdk/go/cog/variants"
	"github.com/grafana/grafana-foundation-sdk/go/common"
	"github.com/grafana/grafana-foundation-sdk/go/dashboard"
	"github.com/grafana/grafana-foundation-sdk/go/prometheus"
	"github.com/grafana/grafana-foundation-sdk/go/stat"
	"github.com/grafana/grafana-foundation-sdk/go/timeseries"

	"github.com/troupe-mq/troupe/actors/monitoring/dashboards"
)

func main() {
	if len(os.Args) != 2 {
		log.Fatal("usage: dashboards DIRECTORY")
	}

	for _, b := range dashboards.All {
		if err := writeBoard(b, os.Args[1]); err != nil {
			log.Fatalf("write dashboard %s: %v", b.Name, err)
		}
	}
}

var datasource = common.DataSourceRef{Type: new("prometheus"), Uid: new("${datasource}")}

func writeBoard(b dashboards.Board, dir string) error {
	// Unlike the v2 schema, the classic schema works in all supported Grafana versions.
	d := dashboard.NewDashboardBuilder("Troupe · "+b.Title).Uid("troupe-"+b.Name).Description(b.Description).
		Tags([]string{"troupe"}).Time("now-1h", "now").Refresh("30s").Tooltip(dashboard.DashboardCursorSyncCrosshair).
		Link(dashboard.NewDashboardLinkBuilder("Dashboards").Type(dashboard.DashboardLinkTypeDashboards).
			Tags([]string{"troupe"}).AsDropdown(true).IncludeVars(true).KeepTime(true)).
		WithVariable(dashboard.NewDatasourceVariableBuilder("datasource").Type("prometheus")).
		WithVariable(variable(dashboards.Filter{Name: "cluster", Metric: "troupe_build_info", Label: "cluster_id"}))

	if f := b.Filter; f.Name != "" {
		f.Metric = dashboards.SelectCluster(f.Metric)
		// The pattern .* also matches aggregated series, which lack the label.
		d.WithVariable(variable(f).Multi(true).IncludeAll(true).AllValue(".*"))
	}

	for i, p := range b.Stats {
		d.WithPanel(statPanel(p).Id(uint32(1 + i)).Span(uint32(24 / len(b.Stats))).Height(4))
	}

	id := uint32(len(b.Stats))
	for _, s := range b.Sections {
		id++
		d.WithRow(dashboard.NewRowBuilder(s.Title).Id(id))
		for _, p := range s.Graphs {
			id++
			d.WithPanel(graphPanel(p).Id(id).Span(uint32(24 / len(s.Graphs))).Height(8))
		}
	}

	model, err := d.Build()
	if err != nil {
		return err
	}
	text, err := json.MarshalIndent(model, "", " ")
	if err != nil {
		return err
	}
	return os.WriteFile(filepath.Join(dir, b.Name+".json"), append(text, '\n'), 0o644)
}

func variable(f dashboards.Filter) *dashboard.QueryVariableBuilder {
	return dashboard.NewQueryVariableBuilder(f.Name).Datasource(datasource).
		Query(dashboard.StringOrMap{String: new(fmt.Sprintf("label_values(%s, %s)", f.Metric, f.Label))}).
		Refresh(dashboard.VariableRefreshOnTimeRangeChanged).Sort(dashboard.VariableSortAlphabeticalAsc)
}

// statPanel uses an instant query, so that a stopped cluster shows "No data" instead of its last
// value. Grafana displays missing data in the base color, so the base color is neutral.
func statPanel(p dashboards.Panel) *stat.PanelBuilder {
	steps := []dashboard.Threshold{{Color: "text"}}
	if len(p.Thresholds) > 0 {
		steps = append(steps, dashboard.Threshold{Color: "green", Value: new(0.0)})
	}

	return stat.NewPanelBuilder().Title(p.Title).Description(p.Description).Unit(p.Unit).Datasource(datasource).
		Targets(targets(p, (*prometheus.DataqueryBuilder).Instant)).NoValue("No data").
		ReduceOptions(common.NewReduceDataOptionsBuilder().Calcs([]string{"last"})).
		GraphMode(common.BigValueGraphModeNone).Orientation(common.VizOrientationAuto).
		Thresholds(thresholdsAbove(p, steps...))
}

func graphPanel(p dashboards.Panel) *timeseries.PanelBuilder {
	g := timeseries.NewPanelBuilder().Title(p.Title).Description(p.Description).Unit(p.Unit).Datasource(datasource).
		Targets(targets(p, (*prometheus.DataqueryBuilder).Range)).Min(0).
		ColorScheme(dashboard.NewFieldColorBuilder().Mode(dashboard.FieldColorModeIdPaletteClassicByName)).
		Legend(common.NewVizLegendOptionsBuilder().ShowLegend(true).DisplayMode(common.LegendDisplayModeList).
			Placement(common.LegendPlacementBottom)).
		Tooltip(common.NewVizTooltipOptionsBuilder().Mode(common.TooltipDisplayModeMulti).
			Sort(common.SortOrderDescending))

	if p.Unit == "percentunit" {
		g.AxisSoftMax(1)
	}
	if len(p.Thresholds) > 0 {
		g.Thresholds(thresholdsAbove(p, dashboard.Threshold{Color: "green"})).
			ThresholdsStyle(common.NewGraphThresholdsStyleConfigBuilder().Mode(common.GraphThresholdsStyleModeDashed))
	}
	return g
}

func thresholdsAbove(p dashboards.Panel, steps ...dashboard.Threshold) *dashboard.ThresholdsConfigBuilder {
	for _, t := range p.Thresholds {
		steps = append(steps, dashboard.Threshold{Color: t.Color, Value: &t.Limit})
	}
	return dashboard.NewThresholdsConfigBuilder().Mode(dashboard.ThresholdsModeAbsolute).Steps(steps)
}

func targets(
	p dashboards.Panel, setType func(*prometheus.DataqueryBuilder) *prometheus.DataqueryBuilder,
) (all []cog.Builder[variants.Dataquery]) {
	for i, q := range p.Queries {
		target := setType(prometheus.NewDataqueryBuilder()).RefId(string(rune('A' + i))).
			Expr(q.PromQL()).LegendFormat(q.Legend)
		if p.Exemplars {
			target.Exemplar(true)
		}
		all = append(all, target)
	}
	return all
}
