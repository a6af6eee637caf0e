package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/troupe-mq/troupe/actors/client/adminclient"
)

// resetView is the template data for previewing a group's offset reset.
type resetView struct {
	*group
	To, At       string
	Topic        string // empty for all of the group's topics
	Rows         adminclient.ResetPlan
	StartChoices []choice
	// Unknown is the number of partitions skipped because their target offset is unavailable.
	Unknown int
}

// resetPage previews an offset reset without changing any offsets.
func (c *Console) resetPage(ctx context.Context, r *http.Request) (*pageData, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return nil, err
	}

	g := newGroup(kadm.ListedGroup{Group: r.FormValue("name")})
	view := &resetView{
		group: g,
		To:    r.FormValue("to"),
		At:    strings.TrimSpace(r.FormValue("at")),
		Topic: strings.TrimSpace(r.FormValue("topic")),
		StartChoices: []choice{
			{"start", "earliest"}, {"newest", "latest"}, {"time", "timestamp"}, {"offset", "offset"},
		},
	}
	page := &pageData{Title: "Reset offsets of " + g.Name, Section: "groups", Body: view}

	if err := loadPartitions(ctx, client, g); err != nil {
		return nil, err
	}
	if g.Err != nil && len(g.Partitions) == 0 {
		return nil, g.Err
	}

	if view.To == "" {
		return page, nil
	}
	page.addWarning("cannot preview the offset reset", view.buildPreview(ctx, client))
	return page, nil
}

// buildPreview plans the reset of the partitions that the group has committed or is assigned.
func (v *resetView) buildPreview(ctx context.Context, client *userClient) error {
	to, err := parsePosition(v.To, v.At)
	if err != nil {
		return err
	}

	selected := slices.DeleteFunc(slices.Clone(v.Partitions), func(g adminclient.PartitionLag) bool {
		return v.Topic != "" && v.Topic != g.Topic
	})
	if n := len(selected); n > maxPlanPartitions {
		return badInput(fmt.Sprintf("too many partitions (%d); reset one topic at a time or use troupe group reset", n))
	}

	plan, err := client.PlanReset(ctx, &v.Group, adminclient.ResetRequest{Topics: topicsOf(selected), To: to})
	if err := ignorePartialFailure(err, len(plan)); err != nil {
		return err
	}

	wanted := kadm.TopicsSet{}
	for _, g := range selected {
		wanted.Add(g.Topic, g.Partition)
	}
	v.Rows = slices.DeleteFunc(plan, func(c adminclient.OffsetChange) bool {
		return c.Err != nil || !wanted.Lookup(c.Topic, c.Partition)
	})
	v.Unknown = len(selected) - len(v.Rows)
	return nil
}

// applyOffsetReset commits the previewed offsets. The group must have no members.
func (c *Console) applyOffsetReset(ctx context.Context, r *http.Request) (string, error) {
	client, err := c.clientForRequest(r)
	if err != nil {
		return "", err
	}
	targets, err := parsePlanRows(r.PostForm["row"])
	if err != nil {
		return "", err
	}

	plan := make(adminclient.ResetPlan, len(targets))
	for i, t := range targets {
		plan[i].Target = t
	}

	g, err := client.DescribeAnyGroup(ctx, r.FormValue("name"))
	if err == nil {
		err = client.ApplyReset(ctx, g, plan)
	}
	switch {
	case errors.Is(err, adminclient.ErrGroupNotFound):
		return "", errNoGroup
	case errors.Is(err, adminclient.ErrGroupActive):
		return "", httpError{status: http.StatusConflict, text: err.Error()}
	}
	return Path + "group?name=" + url.QueryEscape(g.Name), cmp.Or(err, plan.Err())
}
