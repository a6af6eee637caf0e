package console

import (
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
)

// resetView is what would become of a group that is moved.
type resetView struct {
	*group
	To, At string
	Topic  string // "": all that it has read
	Rows   []resetRow
	Froms  []choice
	// Unknown is how many partitions stay as they are, because it is not known where they would go.
	Unknown int
}

type resetRow struct {
	topicPartition
	Committed, New int64
}

// mostReset is how many partitions can be moved at a time.
const mostReset = 2000

// resetPage shows a plan. Nothing is changed.
func (c *Console) resetPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.ask(r)
	if err != nil {
		return nil, err
	}
	g := &group{Name: r.FormValue("name")}
	p := &resetView{group: g, To: r.FormValue("to"), At: strings.TrimSpace(r.FormValue("at")), Topic: strings.TrimSpace(r.FormValue("topic")),
		Froms: []choice{{"start", "the oldest record"}, {"newest", "the end"}, {"time", "a time"}, {"offset", "an offset"}}}
	v := &pageData{Title: "Move " + g.Name, Section: "groups", Body: p}
	describeGroups(ctx, client, []*group{g})
	if err := loadOffsetLag(ctx, client, []*group{g}); err != nil {
		return nil, err
	}
	if g.err != nil && len(g.Partitions) == 0 {
		return nil, g.err
	}
	if p.To == "" {
		return v, nil
	}
	v.addWarning("there is no plan", p.plan(ctx, client))
	return v, nil
}

func (p *resetView) plan(ctx context.Context, client *asker) error {
	of, err := p.target(ctx, client)
	if err != nil {
		return err
	}
	for _, one := range p.Partitions {
		if p.Topic != "" && p.Topic != one.Topic {
			continue
		}
		to := of(one)
		if to < 0 || one.Start < 0 || one.End < 0 {
			p.Unknown++
			continue
		}
		p.Rows = append(p.Rows, resetRow{one.topicPartition, one.Committed, min(max(to, one.Start), one.End)})
	}
	if n := len(p.Rows); n > mostReset {
		p.Rows = nil
		return badInput(fmt.Sprintf("these are %d partitions: move a topic at a time, or use troupe group reset", n))
	}
	return nil
}

// target returns where a partition is to go on, before what its log has is looked at; -1 if that is
// not known.
func (p *resetView) target(ctx context.Context, client *asker) (func(groupPartition) int64, error) {
	switch p.To {
	case "start":
		return func(one groupPartition) int64 { return one.Start }, nil
	case "newest":
		return func(one groupPartition) int64 { return one.End }, nil
	case "offset":
		offset, err := strconv.ParseInt(p.At, 10, 64)
		if err != nil || offset < 0 {
			return nil, badInput("to an offset: " + strconv.Quote(p.At) + " is none")
		}
		return func(groupPartition) int64 { return offset }, nil
	case "time":
		then, ok := parseTimeInput(p.At, time.Now())
		if !ok {
			return nil, badInput("to a time: " + strconv.Quote(p.At) + " is none; write 15m for a quarter of an hour ago, or 2026-01-31 13:00 in UTC")
		}
		topics := map[string]bool{}
		for _, one := range p.Partitions {
			topics[one.Topic] = true
		}
		found, err := client.ListOffsetsAfterMilli(ctx, then.UnixMilli(), sortedKeys(topics)...)
		return func(one groupPartition) int64 { return offsetAt(found, one.topicPartition) }, ignorePartialFailure(err, len(found))
	}
	return nil, badInput("to is start, newest, time or offset")
}

// reset moves a group as the plan said that was shown.
func (c *Console) reset(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.ask(r)
	if err != nil {
		return "", err
	}
	to, err := planned(r.PostForm["row"])
	if err != nil {
		return "", err
	}
	g := &group{Name: r.FormValue("name")}
	describeGroups(ctx, client, []*group{g})
	switch {
	case g.err != nil:
		return "", g.err
	case len(g.Members) > 0:
		return "", httpError{http.StatusConflict, "it has members, which would commit over this: stop them first"}
	}
	return Path + "group?name=" + url.QueryEscape(g.Name), g.resetOffsets(ctx, client, to)
}

// planned reads the rows of a plan as the form bears them.
func planned(rows []string) (kadm.Offsets, error) {
	if len(rows) == 0 || len(rows) > mostReset {
		return nil, badInput(fmt.Sprintf("a plan has 1 to %d partitions, this one has %d", mostReset, len(rows)))
	}
	to := kadm.Offsets{}
	for _, one := range rows {
		topic, at, _ := strings.Cut(one, "/")
		number, offset, _ := strings.Cut(at, "/")
		partition, err := strconv.ParseUint(number, 10, 31)
		next, err2 := strconv.ParseUint(offset, 10, 63)
		if topic == "" || err != nil || err2 != nil {
			return nil, badInput("a part of the plan cannot be read: " + strconv.Quote(one))
		}
		to.AddOffset(topic, int32(partition), int64(next), -1)
	}
	return to, nil
}
