package console

import (
	"cmp"
	"context"
	"net/http"
	"slices"

	"github.com/troupe-mq/troupe/actors/mirror"
)

// mirrorsView is the template data for the list of mirrors and one page of the selected mirror's
// partitions.
type mirrorsView struct {
	Mirrors  []mirror.Summary
	Selected string
	Problems []string
	Rows     []mirror.PartitionStatus // errors first, then by descending lag
	pager
}

func (c *Console) mirrorsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	view := &mirrorsView{Selected: r.FormValue("name")}
	page := &pageData{Title: "Mirrors", Body: view, RefreshSeconds: 5}

	err := c.authorizeClusterSection(r)
	if err != nil || c.options.Mirrors == nil {
		return page, err
	}

	view.Mirrors, err = c.options.Mirrors.List(ctx)
	if err != nil || len(view.Mirrors) == 0 {
		return page, err
	}

	view.Selected = cmp.Or(view.Selected, view.Mirrors[0].Name)
	status, err := c.options.Mirrors.Status(ctx, view.Selected)
	page.addWarning("cannot list the mirror's partitions", err)

	slices.SortStableFunc(status.Partitions, func(a, b mirror.PartitionStatus) int {
		return cmp.Or(cmp.Compare(b.Error, a.Error), cmp.Compare(b.Lag, a.Lag))
	})
	view.Problems = status.Sync.Problems
	view.pager, view.Rows = paginate(r, status.Partitions)
	return page, nil
}
