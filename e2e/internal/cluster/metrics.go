package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"

	dto "github.com/prometheus/client_model/go"
	"github.com/prometheus/common/expfmt"
	"github.com/prometheus/common/model"
)

// Metrics is a parsed scrape of a node's /metrics endpoint.
type Metrics struct {
	node     int32
	families map[string]*dto.MetricFamily
}

// Metrics scrapes the node. It returns an error if the Prometheus parser rejects the response.
func (n *Node) Metrics(ctx context.Context) (Metrics, error) {
	text, err := n.Get(ctx, "/metrics")
	if err != nil {
		return Metrics{}, err
	}

	parser := expfmt.NewTextParser(model.LegacyValidation)
	families, err := parser.TextToMetricFamilies(bytes.NewReader(text))
	if err != nil {
		return Metrics{}, fmt.Errorf("node %d: /metrics: %w", n.ID, err)
	}
	return Metrics{node: n.ID, families: families}, nil
}

// Labels selects series by alternating label names and values.
type Labels []string

func (l Labels) match(m *dto.Metric) bool {
	for i := 0; i < len(l); i += 2 {
		name, value := l[i], l[i+1]
		matches := func(label *dto.LabelPair) bool { return label.GetName() == name && label.GetValue() == value }
		if !slices.ContainsFunc(m.Label, matches) {
			return false
		}
	}
	return true
}

// series returns the series of a metric that match all labels.
func (m Metrics) series(name string, l Labels) (all []*dto.Metric) {
	for _, s := range m.families[name].GetMetric() {
		if l.match(s) {
			all = append(all, s)
		}
	}
	return all
}

// Has reports whether a series matches all labels.
func (m Metrics) Has(name string, l ...string) bool { return len(m.series(name, l)) > 0 }

// Value returns the sum of the matching series, or 0 if none match. Histograms contribute their
// sample sum.
func (m Metrics) Value(name string, l ...string) (v float64) {
	for _, s := range m.series(name, l) {
		v += s.GetGauge().GetValue() + s.GetCounter().GetValue() + s.GetUntyped().GetValue() +
			s.GetHistogram().GetSampleSum()
	}
	return v
}

// Count returns the total sample count of the matching histograms.
func (m Metrics) Count(name string, l ...string) (n uint64) {
	for _, s := range m.series(name, l) {
		n += s.GetHistogram().GetSampleCount()
	}
	return n
}
