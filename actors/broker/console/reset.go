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

// resetView is the template data for previewing a group's offset reset.
type resetView struct {
	*group
	To, At       string
	Topic        string // empty for all of the group's topics
	Rows         []resetRow
	StartChoices []choice
	// Unknown is the number of partitions skipped because their target offset is unavailable.
	Unknown int
}

type resetRow struct {
	topicPartition
	Committed, New int64
}

// maxResetPartitions is the maximum number of partitions in one offset reset.
const maxResetPartitions = 2000

// resetPage previews an offset reset without changing any offsets.
func (c *Console) resetPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}
	g := &group{Name: r.FormValue("name")}
	p := &resetView{
		group: g,
		To:    r.FormValue("to"),
		At:    strings.TrimSpace(r.FormValue("at")),
		Topic: strings.TrimSpace(r.FormValue("topic")),
		StartChoices: []choice{
			{"start", "earliest"}, {"newest", "latest"}, {"time", "timestamp"}, {"offset", "offset"},
		},
	}
	v := &pageData{Title: "Reset offsets of " + g.Name, Section: "groups", Body: p}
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
	v.addWarning("cannot preview the offset reset", p.buildPreview(ctx, client))
	return v, nil
}

func (p *resetView) buildPreview(ctx context.Context, client *userClient) error {
	targetOffset, err := p.targetOffsetFunc(ctx, client)
	if err != nil {
		return err
	}
	for _, part := range p.Partitions {
		if p.Topic != "" && p.Topic != part.Topic {
			continue
		}
		to := targetOffset(part)
		if to < 0 || part.Start < 0 || part.End < 0 {
			p.Unknown++
			continue
		}
		p.Rows = append(p.Rows, resetRow{part.topicPartition, part.Committed, min(max(to, part.Start), part.End)})
	}
	if n := len(p.Rows); n > maxResetPartitions {
		p.Rows = nil
		return badInput(fmt.Sprintf("too many partitions (%d); reset one topic at a time or use troupe group reset", n))
	}
	return nil
}

// targetOffsetFunc returns a function that computes a partition's new offset, not yet clamped to
// the log's range, or -1 if it is unavailable.
func (p *resetView) targetOffsetFunc(ctx context.Context, client *userClient) (func(groupPartition) int64, error) {
	switch p.To {
	case "start":
		return func(part groupPartition) int64 { return part.Start }, nil
	case "newest":
		return func(part groupPartition) int64 { return part.End }, nil
	case "offset":
		offset, err := strconv.ParseInt(p.At, 10, 64)
		if err != nil || offset < 0 {
			return nil, badInput("invalid target offset " + strconv.Quote(p.At) + ": must be a non-negative integer")
		}
		return func(groupPartition) int64 { return offset }, nil
	case "time":
		timestamp, ok := parseTimeInput(p.At, time.Now())
		if !ok {
			return nil, badInput("invalid target time " + strconv.Quote(p.At) +
				": use a duration such as 15m or a UTC time such as 2026-01-31 13:00")
		}
		topics := map[string]bool{}
		for _, part := range p.Partitions {
			topics[part.Topic] = true
		}
		found, err := client.ListOffsetsAfterMilli(ctx, timestamp.UnixMilli(), sortedKeys(topics)...)
		return func(part groupPartition) int64 {
			return offsetAt(found, part.topicPartition)
		}, ignorePartialFailure(err, len(found))
	}
	return nil, badInput("reset target must be start, newest, time or offset")
}

// applyOffsetReset commits the previewed offsets. The group must have no members.
func (c *Console) applyOffsetReset(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}
	to, err := parseResetRows(r.PostForm["row"])
	if err != nil {
		return "", err
	}
	g := &group{Name: r.FormValue("name")}
	describeGroups(ctx, client, []*group{g})
	switch {
	case g.err != nil:
		return "", g.err
	case len(g.Members) > 0:
		return "", httpError{
			http.StatusConflict, "cannot reset offsets while the group has active members; stop them first",
		}
	}
	return Path + "group?name=" + url.QueryEscape(g.Name), g.resetOffsets(ctx, client, to)
}

// parseResetRows parses form rows of the form topic/partition/offset.
func parseResetRows(rows []string) (kadm.Offsets, error) {
	if len(rows) == 0 || len(rows) > maxResetPartitions {
		return nil, badInput(fmt.Sprintf("offset reset must include between 1 and %d partitions; got %d",
			maxResetPartitions, len(rows)))
	}
	to := kadm.Offsets{}
	for _, row := range rows {
		topic, at, _ := strings.Cut(row, "/")
		number, offset, _ := strings.Cut(at, "/")
		partition, err := strconv.ParseUint(number, 10, 31)
		next, err2 := strconv.ParseUint(offset, 10, 63)
		if topic == "" || err != nil || err2 != nil {
			return nil, badInput("invalid offset reset row, expected topic/partition/offset: " + strconv.Quote(row))
		}
		to.AddOffset(topic, int32(partition), int64(next), -1)
	}
	return to, nil
}
