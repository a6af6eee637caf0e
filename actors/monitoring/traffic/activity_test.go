package traffic

import (
	"testing"
	"time"
)

func TestAddActivitiesRetainsLatestPastTime(t *testing.T) {
	now := time.Unix(1e6, 0)
	table := NewTable(2, func() time.Time { return now })
	hourAgo, dayAgo := now.Add(-time.Hour), now.Add(-24*time.Hour)

	table.AddActivities(dayAgo, Activity{Topic: orders, LastWrite: hourAgo, LastRead: now.Add(time.Hour)})
	table.AddActivities(time.Time{}, Activity{Topic: orders, LastWrite: dayAgo})

	got, since := table.Activities()
	if len(got) != 1 || !got[0].LastWrite.Equal(hourAgo) || !got[0].LastRead.Equal(now) || !since.Equal(dayAgo) {
		t.Errorf("got %v since %v, want a write at %v and a read at %v since %v", got, since, hourAgo, now, dayAgo)
	}
}
