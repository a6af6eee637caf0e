package steady

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"
)

// networkReport is the content of network.json.
type networkReport struct {
	environment
	WarmUp time.Duration                 `json:"warm_up_ns"`
	Values map[string]map[string]float64 `json:"values"` // by system and row key
}

// networkRow describes a result. Its title must not contain XML markup.
type networkRow struct {
	key, title, unit string
	limit            float64 // the best value that the links allow; 0 if unknown
	giveUp           float64 // the value of an unfinished transfer; 0 for other rows
	isDetail         bool    // the row is not plotted
	isUnranked       bool    // the row describes the run, and is neither a win nor a loss
}

const throughputUnit = "MB/s"

// tieTolerance is the relative difference that counts as neither a win nor a loss.
const tieTolerance = 0.05

// rows is independent of the results, so that the report shows losses as well as wins.
func (r *networkReport) rows() []networkRow {
	roundTrip := 2 * float64(distantLink.Delay.Milliseconds())
	goodput := distantLink.Rate.Goodput() / 1e6
	transfer := r.Options.transferTime().Seconds()
	giveUp := transferPatience * transfer
	headers := float64(moveLink.Rate) / 8 / moveLink.Rate.Goodput()

	return []networkRow{
		{key: "record", title: "One record at 70 ms", unit: "ms", limit: roundTrip},
		{key: "transaction", title: "Transaction at 70 ms", unit: "ms"},
		{key: "one.throughput", title: "One saturated partition at 70 ms", unit: throughputUnit, limit: goodput},
		{key: "one.quiet", title: "Quiet topic beside one saturated partition", unit: "ms", limit: roundTrip},
		{key: "many.throughput", title: "48 saturated partitions at 70 ms", unit: throughputUnit, limit: 3 * goodput},
		{key: "many.quiet", title: "Quiet topic beside 48 saturated partitions", unit: "ms", limit: roundTrip},
		{key: "move.time", title: "Move at 20 Mbit/s", unit: "s", limit: transfer, giveUp: giveUp},
		{key: "move.quiet", title: "Quiet topic during the move", unit: "ms",
			limit: 2 * float64(moveLink.Delay.Milliseconds())},
		{key: "catch-up.time", title: "Catch-up at 100 Mbit/s under load", unit: "s", limit: transfer, giveUp: giveUp},
		{key: "catch-up.throughput", title: "Producer during the catch-up", unit: throughputUnit,
			limit: 2 * catchUpLoad * catchUpLink.Rate.Goodput() / 1e6},

		{key: "move.bytes", title: "Traffic of the move", unit: "bytes per record byte", limit: headers, isDetail: true},
		{key: "catch-up.bytes", title: "Traffic of the catch-up", unit: "bytes per record byte", limit: headers,
			isDetail: true},
		{key: "many.cpu", title: "Brokers' CPU usage with 48 partitions", unit: "% of a core",
			isDetail: true, isUnranked: true},
		{key: "many.jit", title: "JIT compilers' part of that usage", unit: "% of a core",
			isDetail: true, isUnranked: true},
	}
}

// format returns a value without its unit.
func (row networkRow) format(value float64) string {
	if row.giveUp > 0 && value >= row.giveUp {
		return "over " + formatNumber(row.giveUp)
	}
	return formatNumber(value)
}

// beats reports whether a is clearly better than b.
func (row networkRow) beats(a, b float64) bool {
	if row.unit == throughputUnit {
		return a > b*(1+tieTolerance)
	}
	return b > a*(1+tieTolerance)
}

// systems returns the measured systems in a fixed order.
func (r *networkReport) systems() []string {
	return slices.DeleteFunc(slices.Clone(networkSystems), func(system string) bool { return r.Values[system] == nil })
}

// judge compares Troupe with the better of Kafka's configurations. Both results are false for a
// tie, and if a value is missing.
func (r *networkReport) judge(row networkRow) (wins, loses bool) {
	own, ok := r.Values[troupe][row.key]
	if !ok || row.isUnranked {
		return false, false
	}

	var rivals []float64
	for _, system := range []string{kafka, kafkaTuned} {
		if value, ok := r.Values[system][row.key]; ok {
			rivals = append(rivals, value)
		}
	}

	wins = len(rivals) > 0 && !slices.ContainsFunc(rivals, func(v float64) bool { return !row.beats(own, v) })
	loses = slices.ContainsFunc(rivals, func(v float64) bool { return row.beats(v, own) })
	return wins, loses
}

// markdown returns the results without a heading, so that they can be part of a page.
func (r *networkReport) markdown() string {
	_, text, _ := strings.Cut(r.heading(""), "\n\n")
	text = strings.TrimSpace(text) + fmt.Sprintf("\nWindow: %s. Kafka's warm-up: %s.\n\n", r.Options.Window, r.WarmUp)
	if len(r.Values[kafka])+len(r.Values[kafkaTuned]) > 0 {
		text += r.verdicts()
	}

	table := [][]string{{"Workload", "Limit"}}
	for _, system := range r.systems() {
		table[0] = append(table[0], systemTitles[system])
	}
	for _, row := range r.rows() {
		table = append(table, r.cells(row))
	}
	return text + formatTable(table)
}

// verdicts lists Troupe's losses and wins.
func (r *networkReport) verdicts() string {
	var losses, wins []string
	for _, row := range r.rows() {
		switch won, lost := r.judge(row); {
		case lost:
			losses = append(losses, row.title)
		case won:
			wins = append(wins, row.title)
		}
	}

	list := func(titles []string) string {
		if len(titles) == 0 {
			return "- No workload\n\n"
		}
		return "- " + strings.Join(titles, "\n- ") + "\n\n"
	}
	return fmt.Sprintf("**Troupe loses** by more than %.0f%% to Kafka's better configuration in these rows, "+
		"which are bold in the table:\n\n%s**Troupe wins** by that margin in these rows:\n\n%s",
		100*tieTolerance, list(losses), list(wins))
}

func (r *networkReport) cells(row networkRow) []string {
	cells := []string{row.title + ", " + row.unit, ""}
	if row.limit > 0 {
		cells[1] = formatNumber(row.limit)
	}

	_, loses := r.judge(row)
	for _, system := range r.systems() {
		switch value, ok := r.Values[system][row.key]; {
		case !ok:
			cells = append(cells, "**failed**")
		case system == troupe && loses:
			cells = append(cells, "**"+row.format(value)+"**")
		default:
			cells = append(cells, row.format(value))
		}
	}
	return cells
}

// Layout of a panel of the network plot, in pixels.
const (
	panelHeight, barPitch = 125, 22
	barLeft, maxBarLength = 100, 300
)

// plot returns an SVG image with a panel of bars for each row, in two columns.
func (r *networkReport) plot() string {
	rows := slices.DeleteFunc(r.rows(), func(row networkRow) bool { return row.isDetail })

	var b strings.Builder
	fmt.Fprintf(&b, `<svg xmlns="http://www.w3.org/2000/svg" width="%d" height="%d" font-family="sans-serif" `+
		`font-size="12"><rect width="100%%" height="100%%" fill="white"/>`+"\n",
		2*chartWidth, (len(rows)+1)/2*panelHeight+10)

	for i, row := range rows {
		fmt.Fprintf(&b, `<g transform="translate(%d,%d)">`, i%2*chartWidth+12, i/2*panelHeight+24)
		r.renderPanel(&b, row)
		b.WriteString("</g>\n")
	}
	return b.String() + "</svg>\n"
}

// renderPanel draws a bar for each system on a linear scale, and a line at the limit.
func (r *networkReport) renderPanel(b *strings.Builder, row networkRow) {
	better := "lower"
	if row.unit == throughputUnit {
		better = "higher"
	}
	writeText(b, 0, 0, "", fmt.Sprintf(`<tspan font-weight="bold">%s</tspan>, %s (%s is better)`,
		row.title, row.unit, better))

	highest := row.limit
	for _, values := range r.Values {
		highest = max(highest, values[row.key])
	}
	length := func(value float64) int {
		if highest == 0 {
			return 0
		}
		return int(maxBarLength * value / highest)
	}

	y := 0
	for _, system := range r.systems() {
		y += barPitch
		value, ok := r.Values[system][row.key]
		label := row.format(value)
		if !ok {
			label = "failed"
		}

		writeText(b, 0, y, "", systemTitles[system])
		fmt.Fprintf(b, `<rect x="%d" y="%d" width="%d" height="16" fill=%q/>`,
			barLeft, y-12, length(value), colors[system])
		writeText(b, barLeft+maxBarLength+8, y, "", label)
	}

	if row.limit > 0 {
		x := barLeft + length(row.limit)
		fmt.Fprintf(b, `<path d="M%d 7V%d" stroke="black" stroke-dasharray="3"/>`, x, y+8)
		writeText(b, x, y+20, `text-anchor="middle"`, "limit "+formatNumber(row.limit))
	}
}

// The generated part of network.md is between these lines.
const (
	resultsBegin = "<!-- the results, written by bench:network -->\n"
	resultsEnd   = "<!-- end -->\n"
)

// save writes network.json, network.svg and network.md to dir. It retains the text around the
// generated part of an existing page.
func (r *networkReport) save(dir string) error {
	path := filepath.Join(dir, "network")
	old, err := os.ReadFile(path + ".md")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}

	before, rest, _ := strings.Cut(string(old), resultsBegin)
	_, after, _ := strings.Cut(rest, resultsEnd)
	results := "\n" + r.markdown() + "![Each system's results and the limit of the links](network.svg)\n\n"
	page := before + resultsBegin + results + resultsEnd + after

	return errors.Join(
		saveJSON(path+".json", r),
		os.WriteFile(path+".svg", []byte(r.plot()), 0o644),
		os.WriteFile(path+".md", []byte(page), 0o644))
}
