package groups

import (
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/cmd/troupe/cli"
)

// OffsetRow is a row of an offset file.
type OffsetRow struct {
	kadm.Offset
	Group string // empty if the row has no group; not trimmed, because a group ID can end with a space
	Line  int
}

// offsetColumns is the order of the columns in a file without a header. The group is optional.
var offsetColumns = []string{"group", "topic", "partition", "offset"}

// ParseOffsetRows parses rows of an optional group, a topic, a partition and an offset, separated
// by commas (Kafka), spaces (rpk) or semicolons (spreadsheets). A header can name another order.
func ParseOffsetRows(text []byte) (rows []OffsetRow, err error) {
	lines := csv.NewReader(bytes.NewReader(text))
	lines.FieldsPerRecord = -1
	lines.TrimLeadingSpace = true

	var header []string
	for {
		cells, err := lines.Read()
		if errors.Is(err, io.EOF) {
			return rows, nil
		}
		if err != nil {
			return nil, err
		}

		cells = splitCells(cells)
		if len(cells) == 0 {
			continue
		}
		if names, isHeader := parseHeader(cells); isHeader {
			header = names
			continue
		}

		line, _ := lines.FieldPos(0)
		row, err := parseOffsetRow(cells, header)
		if err != nil {
			return nil, fmt.Errorf("line %d %w", line, err)
		}
		row.Line = line
		rows = append(rows, row)
	}
}

// splitCells splits a line without commas at the other separators, and drops the empty cells that
// spreadsheets append.
func splitCells(cells []string) []string {
	if len(cells) == 1 {
		return strings.FieldsFunc(cells[0], func(r rune) bool { return r == ';' || unicode.IsSpace(r) })
	}
	for len(cells) > 0 && strings.TrimSpace(cells[len(cells)-1]) == "" {
		cells = cells[:len(cells)-1]
	}
	return cells
}

// parseHeader returns the column names, and reports whether cells name each required column once.
// Skipping any other header could exchange partitions and offsets.
func parseHeader(cells []string) (names []string, ok bool) {
	for _, cell := range cells {
		names = append(names, strings.ToLower(strings.TrimSpace(cell)))
	}

	want := defaultColumns(len(cells))
	isMissing := func(column string) bool { return !slices.Contains(names, column) }
	return names, len(names) == len(want) && !slices.ContainsFunc(want, isMissing)
}

// defaultColumns returns the columns of a row with the given number of cells.
func defaultColumns(cells int) []string {
	if cells == len(offsetColumns) {
		return offsetColumns
	}
	return offsetColumns[1:]
}

// parseOffsetRow parses cells in the order of columns, or in the default order if columns is nil.
// Errors continue the words "line N".
func parseOffsetRow(cells, columns []string) (row OffsetRow, err error) {
	if columns == nil {
		columns = defaultColumns(len(cells))
	}
	if len(cells) != len(columns) {
		return row, fmt.Errorf("must have the columns %s, but has %d", strings.Join(columns, ","), len(cells))
	}

	cell := func(column string) string { return strings.TrimSpace(cells[slices.Index(columns, column)]) }
	partition, partitionErr := strconv.ParseInt(cell("partition"), 10, 32)
	offset, offsetErr := strconv.ParseInt(cell("offset"), 10, 64)
	if cell("topic") == "" || partitionErr != nil || offsetErr != nil {
		return row, fmt.Errorf("must be the header %s, or have a topic and two integers: got topic %q, "+
			"partition %q and offset %q", strings.Join(columns, ","), cell("topic"), cell("partition"), cell("offset"))
	}

	row.Offset = kadm.Offset{Topic: cell("topic"), Partition: int32(partition), At: offset, LeaderEpoch: -1}
	if i := slices.Index(columns, "group"); i >= 0 {
		row.Group = unquoteGroup(cells[i])
	}
	return row, nil
}

// formulaOrQuote matches the start of a formula, also after the semicolon that some spreadsheets
// split at. It includes the quote so that no ID equals the quoted form of another.
var formulaOrQuote = regexp.MustCompile(`(^|;) *[-=+@"]`)

// QuoteGroup returns the cell for a group ID in an offset file. An ID that a spreadsheet or a
// terminal would interpret becomes a Go string literal, which ParseOffsetRows converts back.
func QuoteGroup(id string) string {
	if formulaOrQuote.MatchString(id) || cli.EscapeNonPrintable(id) != id {
		return strconv.Quote(id)
	}
	return id
}

// unquoteGroup reverses QuoteGroup. It retains any other cell, because Kafka exports IDs unchanged.
func unquoteGroup(cell string) string {
	if id, err := strconv.Unquote(cell); err == nil && QuoteGroup(id) == cell {
		return id
	}
	return cell
}
