package console

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"github.com/troupe-mq/troupe/actors/backup"
)

// backupsView is the template data for the backup status and one page of restore points.
type backupsView struct {
	NoBucket bool
	Status   *backup.Status // nil if unavailable
	Rows     []restorePointRow
	pager
}

type restorePointRow struct {
	ClusterID, ID string
	Time          time.Time
	Partial       bool
}

// backupsPage does not refresh automatically, because each view lists the bucket.
func (c *Console) backupsPage(ctx context.Context, r *http.Request) (*pageData, error) {
	if err := c.authorizeClusterPage(r); err != nil {
		return nil, err
	}

	p := &backupsView{NoBucket: true}
	page := &pageData{Title: "Backups", Body: p}
	if c.options.Backups == nil {
		return page, nil
	}

	status, statusErr := c.options.Backups.Status(ctx) // first, because a stalled bucket exhausts the timeout
	points, err := c.options.Backups.List(ctx)
	p.NoBucket = errors.Is(err, backup.ErrNoBucket)
	if p.NoBucket {
		return page, nil
	}

	if statusErr == nil {
		p.Status = &status
	}
	page.addWarning("cannot read the backup status", statusErr)
	page.addWarning("cannot list the restore points", err)

	slices.SortFunc(points, func(a, b backup.PointInfo) int {
		return cmp.Or(cmp.Compare(b.Time, a.Time), cmp.Compare(b.ID, a.ID))
	})
	p.pager, points = paginate(r, points)
	for _, x := range points {
		p.Rows = append(p.Rows, restorePointRow{x.ClusterID, x.ID, time.UnixMilli(x.Time), x.Partial})
	}
	return page, nil
}
