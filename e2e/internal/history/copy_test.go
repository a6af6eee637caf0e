package history

import (
	"slices"
	"strings"
	"testing"
)

func TestCheckCopyDetectsViolations(t *testing.T) {
	out, group, copier := Partition{"out", 0}, GroupPartition{"g", p0}, GroupPartition{"copier", p0}
	final := []ConsumedRecord{{p0, 0, "a", 0}, {p0, 1, "b", 0}, {out, 0, "x", 0}, {out, 1, "y", 0}}
	h := History{
		Sends:   []Send{acked("p", "a", 0), acked("p", "b", 1)},
		Commits: map[GroupPartition][]OffsetObservation{group: {{Offset: 1, Returned: at(5)}}},
	}
	h.Sends[1].Invoked, h.Sends[1].Returned = at(10), at(11)
	transactions := []Transaction{{
		Producer: "copier", Records: map[Partition][]string{out: {"x", "y"}}, To: 1, Outcome: TxnCommitted,
		CommitInvoked: at(20), CommitReturned: at(21),
	}}
	for name, test := range map[string]struct {
		change func(*Copy)
		want   string
	}{
		"complete":         {func(*Copy) {}, ""},
		"earlier":          {func(c *Copy) { c.Since, c.Records, c.Offsets[copier] = at(9), final[:1], 0 }, ""},
		"omitted topic":    {func(c *Copy) { c.Topics, c.Records = c.Topics[:1], final[:2] }, ""},
		"gap":              {func(c *Copy) { c.Records = final[1:] }, "Lost"},
		"lost tail":        {func(c *Copy) { c.Records = slices.Delete(c.Records, 1, 2) }, "Lost"},
		"different record": {func(c *Copy) { c.Records[0].Value = "b" }, "Reused"},
		"later writes":     {func(c *Copy) { c.Since, c.Until = at(8), at(9) }, "Invented AbortedRead"},
		"lost commit":      {func(c *Copy) { c.Offsets[group] = 0 }, "Committed"},
		"offset after end": {func(c *Copy) { c.Offsets[group] = 3 }, "Committed"},
		"lost transaction": {func(c *Copy) { c.Records, c.Offsets[copier] = final[:2], 0 }, "Lost"},
		"torn transaction": {func(c *Copy) { c.Since, c.Records = at(15), final[:3] }, "Torn"},
		"torn offset":      {func(c *Copy) { c.Offsets[copier] = 0 }, "Torn"},
	} {
		c := Copy{
			Since: at(30), Until: at(30), Topics: []string{"t", "out"}, Records: slices.Clone(final),
			Offsets: map[GroupPartition]int64{group: 1, copier: 1},
		}
		test.change(&c)
		if got := CheckCopy(c, h, transactions, final); strings.Join(kinds(got), " ") != test.want {
			t.Errorf("%s: got %v, want %q", name, got, test.want)
		}
	}
}
