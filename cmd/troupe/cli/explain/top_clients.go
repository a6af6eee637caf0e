package explain

import (
	"context"

	"github.com/troupe-mq/troupe/actors/monitoring/traffic"
	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// clientRate is a row of `troupe top`. Fields that --by does not distinguish are empty.
type clientRate struct {
	Principal string `json:"principal"`
	ClientID  string `json:"client_id"`
	Topic     string `json:"topic"`

	BytesIn    cli.Size `json:"bytes_in_per_second" table:"IN/S"`
	BytesOut   cli.Size `json:"bytes_out_per_second" table:"OUT/S"`
	RecordsIn  *float64 `json:"records_in_per_second" table:"RECORDS-IN/S"`
	RecordsOut *float64 `json:"records_out_per_second" table:"RECORDS-OUT/S"`
	Requests   *float64 `json:"requests_per_second" table:"REQUESTS/S"`
	Errors     *float64 `json:"errors_per_second" table:"ERRORS/S"`
	ThrottleMS *float64 `json:"throttle_ms_per_second" table:"THROTTLE-MS/S"`

	TotalIn     cli.Size `json:"total_bytes_in" table:"-"`
	TotalOut    cli.Size `json:"total_bytes_out" table:"-"`
	Connections int      `json:"connections" table:"-"`
	Software    []string `json:"software" table:"-"`
	Mechanisms  []string `json:"mechanisms" table:"-"`
}

// addClients adds the heaviest clients of all nodes to the report. It writes no note, which the
// redrawing of the screen would erase.
func (m *topReport) addClients(ctx context.Context, s *cli.Session, w *topOptions) {
	ctx, cancel := context.WithTimeout(ctx, s.Tool.Timeout)
	defer cancel()

	report, err := s.Admin.Traffic(ctx, traffic.Query{By: traffic.Grouping(w.by), Limit: w.rows})
	if err != nil {
		m.ClientsIncomplete = cli.DescribeError(err, "")
	}

	m.TotalsSince = report.Started.UTC()
	entries := report.Entries
	if traffic.Grouping(w.by).HasTopic() { // The limit does not apply to the topics.
		entries = entries[:min(len(entries), w.rows)]
	}

	m.Clients = []clientRate{}
	for _, e := range entries {
		rates := e.Rates()
		m.Clients = append(m.Clients, clientRate{
			Principal: e.Principal, ClientID: e.ClientID, Topic: e.Topic,
			BytesIn: cli.Size(rates.BytesIn), BytesOut: cli.Size(rates.BytesOut),
			RecordsIn: cli.RoundRate(rates.RecordsIn), RecordsOut: cli.RoundRate(rates.RecordsOut),
			Requests: cli.RoundRate(rates.Requests), Errors: cli.RoundRate(rates.Errors),
			ThrottleMS: cli.RoundRate(rates.ThrottleMS),

			TotalIn: cli.Size(e.Total.BytesIn), TotalOut: cli.Size(e.Total.BytesOut), Connections: e.Connections,
			Software: append([]string{}, e.Software...), Mechanisms: append([]string{}, e.Mechanisms...),
		})
	}
}
