package console

import (
	"slices"
	"strings"
)

// diffLine is a line that was added ("+"), removed ("-") or retained (" ").
type diffLine struct{ Change, Text string }

const (
	diffContextLines = 5
	// maxDiffLines limits the changed region of each text, because the comparison is quadratic.
	maxDiffLines = 1000
)

// diffBytes returns the temporary memory of diffLines.
func diffBytes(before, after string) int64 {
	const lineBytes, tableBytes = 16, 2 * (maxDiffLines + 1) * (maxDiffLines + 1)
	return tableBytes + lineBytes*int64(strings.Count(before, "\n")+strings.Count(after, "\n"))
}

// diffLines returns the region in which two texts differ, or nil if their lines are equal.
func diffLines(before, after string) []diffLine {
	a, b := strings.Split(before, "\n"), strings.Split(after, "\n")
	if slices.Equal(a, b) {
		return nil
	}

	// Trim the common prefix and suffix, except for the context lines.
	const n = diffContextLines + 1
	for min(len(a), len(b)) >= n && slices.Equal(a[:n], b[:n]) {
		a, b = a[1:], b[1:]
	}
	for min(len(a), len(b)) >= n && slices.Equal(a[len(a)-n:], b[len(b)-n:]) {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}

	if max(len(a), len(b)) > maxDiffLines {
		return []diffLine{{" ", "The changed region is too large to compare."}}
	}
	return shortestEdit(a, b)
}

func shortestEdit(a, b []string) (lines []diffLine) {
	// common[i][j] is the length of the longest common subsequence of a[i:] and b[j:].
	common := make([][maxDiffLines + 1]uint16, len(a)+1)
	for i := range slices.Backward(a) {
		for j := range slices.Backward(b) {
			common[i][j] = max(common[i+1][j], common[i][j+1])
			if a[i] == b[j] {
				common[i][j] = common[i+1][j+1] + 1
			}
		}
	}

	for i, j := 0, 0; i < len(a) || j < len(b); {
		switch {
		case i < len(a) && j < len(b) && a[i] == b[j]:
			lines = append(lines, diffLine{Change: " ", Text: a[i]})
			i++
			j++
		case j == len(b) || (i < len(a) && common[i+1][j] >= common[i][j+1]):
			lines = append(lines, diffLine{Change: "-", Text: a[i]})
			i++
		default:
			lines = append(lines, diffLine{Change: "+", Text: b[j]})
			j++
		}
	}
	return lines
}
